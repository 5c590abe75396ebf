import { startTracing } from '@ringhold/sdk/opentelemetry'

export function register() {
  startTracing()
}
