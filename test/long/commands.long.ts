import { plays } from '../chaos/plays.ts'

plays('counter', 'clear-through-split')
