/** Shapes the messages of errors and status replies as Redis does. */
import { scriptMessageBytesMax } from './limits.ts'

/** Truncates a message to the size limit, and replaces its line breaks with spaces. */
export function messageLineOf(text: string): string {
  // Use `split` and `join`, because `replace` returns a V8 rope, which takes many times the memory of a flat string.
  return messageOf(text)
    .split(/[\r\n]/)
    .join(' ')
}

/** Returns a text without the line breaks at its end. */
export function trimmedMessage(text: string): string {
  const message = messageOf(text)
  let end = message.length
  while (message[end - 1] === '\n' || message[end - 1] === '\r') end--
  return message.slice(0, end)
}

/** Returns a text up to the size limit. Like a C string, it also ends at a zero byte. */
function messageOf(text: string): string {
  const end = text.indexOf('\0')
  return text.slice(0, Math.min(end < 0 ? text.length : end, scriptMessageBytesMax))
}
