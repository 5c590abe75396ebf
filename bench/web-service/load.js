/** Requests a page in a closed loop. It uses bare sockets, because its CPU time is taken from the cache's servers. */
import { connect } from 'node:net'
import { host } from '../peers/processes.js'

const connections = 32
/** The page's JSON ends with this text, and has it nowhere else. */
const pageEnd = '"]}'
const silentMsMax = 60_000

/** Resolves with the number of pages that were served. Rejects if a reply is an error. */
export async function requestPages(port, page, seconds) {
  const request = Buffer.from(`GET /${page} HTTP/1.1\r\nHost: ${host}\r\n\r\n`)
  const endMs = performance.now() + 1_000 * seconds
  let pages = 0
  const visit = (resolve, reject) => {
    const buffer = Buffer.alloc(4_096)
    let reply = ''
    const callback = (length) => {
      reply += buffer.latin1Slice(0, length)
      if (!'HTTP/1.1 200'.startsWith(reply.slice(0, 12))) return socket.destroy(new Error(`The page failed: ${reply}`))
      if (!reply.endsWith(pageEnd)) return
      reply = ''
      pages++
      if (performance.now() < endMs) socket.write(request)
      else resolve(socket.end())
    }
    const socket = connect({ host, port, noDelay: true, onread: { buffer, callback } })
    socket.setTimeout(silentMsMax, () => socket.destroy())
    socket.on('error', reject).on('close', () => reject(new Error('The application did not send its page')))
    socket.write(request)
  }
  await Promise.all(Array.from({ length: connections }, () => new Promise(visit)))
  return pages
}
