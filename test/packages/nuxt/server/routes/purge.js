export default defineEventHandler((event) => purgePage(getQuery(event).path))
