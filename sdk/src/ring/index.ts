export { type ByteRange, hash32, hash32Bytes, hash32Range, tokenCount, tokenOf, tokenOfBytes } from './hash.ts'
export { type Move, maxMembers, maxWeight, moves, Ring, type RingInput, type RingMember, seedOfFleet } from './ring.ts'
