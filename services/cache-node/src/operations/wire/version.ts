/** The Redis version whose behaviour the commands follow. Clients and scripts choose commands and options by it. */
export const redisVersion = '7.2.0'
