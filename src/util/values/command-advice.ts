/**
 * Advice for the command line, inside a message. The same message can reach a terminal and the console, which shows no
 * commands, so a command always has a form that can be left out.
 */

/** Appends a command, flag or variable to advice that is complete without it. */
export function withCommand(advice: string, command: string): string {
  return `${advice}: \`${command}\``;
}

/** Removes what `withCommand` has appended, also from a message that goes on with another sentence. */
export function withoutCommands(message: string): string {
  return message.replaceAll(/: `[^`\n]*`(?=\.|$)/gu, '');
}
