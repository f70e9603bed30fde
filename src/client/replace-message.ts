/** Changes the message of an error, also where its stack repeats it: that is what Node.js prints. */
export function reword(error: Error, message: string): void {
  const { message: before, stack } = error;
  error.message = message;
  if (stack !== undefined) error.stack = stack.replace(before, () => message);
}
