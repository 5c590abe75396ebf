/** A line of text that shows that a request is loading, and then its result or its error. */
import { el, setText } from './elements.ts'

export class StatusLine {
  readonly element = el('p', { role: 'status', class: 'quiet' })
  #running: AbortController | undefined

  /**
   * Runs a task, and shows the text that it returns. It aborts the previous task, so that a late response cannot replace
   * a newer one.
   */
  async run(loadingText: string, task: (signal: AbortSignal) => Promise<string>): Promise<void> {
    this.abort()
    this.#running = new AbortController()
    const { signal } = this.#running
    this.show(loadingText, 'loading')
    try {
      const text = await task(signal)
      if (!signal.aborted) this.show(text)
    } catch (error) {
      if (!signal.aborted) this.show((error as Error).message, 'bad')
    }
  }

  show(text: string, level: 'done' | 'loading' | 'bad' = 'done'): void {
    setText(this.element, text)
    this.element.dataset.level = level
  }

  abort(): void {
    this.#running?.abort()
  }
}
