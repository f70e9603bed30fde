/** Replaces an error's message. Also updates `stack`, which contains the message and is what Node.js prints. */
export function replaceMessage(error: Error, message: string): void {
  const { message: before, stack } = error;
  error.message = message;
  if (stack !== undefined) error.stack = stack.replace(before, () => message);
}
