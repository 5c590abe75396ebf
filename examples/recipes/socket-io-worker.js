// Sends Socket.IO events from a process without a server, such as a job's worker, through a `Server` that has no port.
//
// Until it closes its adapter, the worker counts as a server, so `serverSideEmit` with an acknowledgement waits for its
// answer too.
import { Ringhold } from '@ringhold/sdk'
import { createAdapter } from '@ringhold/sdk/socket.io'
import { Server } from 'socket.io'

const client = Ringhold.fromEnv()
await client.ping() // An emit is not confirmed, so this lets the job fail in an outage.
// Use the prefix of the servers. Environments that share a fleet need different ones.
const io = new Server({ adapter: createAdapter(client, { prefix: 'chat' }) })
io.to('user:42').emit('report-ready', { id: 7 })

io.of('/').adapter.close() // once for each namespace; `io.close()` needs a port
await client.close()
