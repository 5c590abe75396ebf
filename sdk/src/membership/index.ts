export { AwakeClock } from './awake-clock.ts'
export { compareMembers, isGone, type Member, mergeViews, type Status, statuses, type View, winner } from './member.ts'
