export default () => crypto.randomUUID()
