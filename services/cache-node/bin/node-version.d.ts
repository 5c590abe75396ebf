export function nodeVersionProblem(): string | undefined
