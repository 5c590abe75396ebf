/** The names of Redis commands that a node does not have. A subcommand's name has the form `config|set`. */

/** Returns the refusal code of an unknown command, or undefined if its clients expect the error. */
export function refusalOfCommand(name: string): string | undefined {
  const lowercase = name.toLowerCase()
  if (probeNames.has(lowercase)) return undefined
  return unsupportedNames.has(lowercase) ? lowercase : 'other'
}

/**
 * The commands that clients try while they connect, to discover the topology or an optional feature, and that
 * redis_exporter tries on every scrape. They expect that a server may refuse them.
 */
export const probeNames: ReadonlySet<string> = namesOf(`
  cluster sentinel readonly readwrite role module latency
  client|capa client|maint_notifications client|no-evict client|no-touch
`)

/** The commands of lists and streams, on which job queues are built. */
export const queueNames: ReadonlySet<string> = namesOf(`
  blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim
  rpop rpoplpush rpush rpushx

  xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim
`)

export const queueAdvice = 'Ringhold has no lists or streams, so keep job queues in Redis.'

/** The commands whose absence can break an application or a tool. */
export const unsupportedNames: ReadonlySet<string> = namesOf(`
  sdiffstore sintercard sinterstore smove sunionstore

  bzmpop bzpopmax bzpopmin zdiff zdiffstore zinter zintercard zinterstore zmpop zrandmember zrangestore zunion
  zunionstore

  ${[...queueNames].join(' ')}

  hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hsetex httl

  bitcount bitfield bitfield_ro bitop bitpos getbit setbit pfadd pfcount pfmerge geoadd geodist geohash geopos
  georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore

  copy delex digest dump lcs migrate move msetex object randomkey renamenx restore setrange sort sort_ro substr
  wait waitaof fcall fcall_ro function script|debug script|kill

  acl bgrewriteaof bgsave debug failover lastsave monitor psync replconf replicaof save shutdown slaveof
  swapdb sync command|getkeys config|resetstat config|rewrite config|set client|caching client|kill
  client|pause client|reply client|tracking client|trackinginfo client|unblock client|unpause
  memory|doctor memory|malloc-stats memory|purge memory|stats

  bf.add bf.exists ft.create ft.info ft.search json.get json.set ts.add
`)

function namesOf(text: string): ReadonlySet<string> {
  return new Set(text.trim().split(/\s+/))
}
