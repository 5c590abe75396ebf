/** Importing this module ends a process whose Node.js is too old. It exports nothing. */
export {}
