/** Quotes a text as one word of a shell command, if it needs quotes. */
export const shellWord = (text: string): string =>
  /^[\w.,:/@%+-]+$/u.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
