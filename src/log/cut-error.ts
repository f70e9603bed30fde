/** Bounds the text of an error in the log. A message may quote a whole response body, and a stack repeats it. */
import { cutText } from '../util/values/cut-text.ts';

const MAX_MESSAGE_LENGTH = 4096;
const MAX_STACK_LENGTH = 16_384;
/** Room for the note on what was cut, so that a second cut changes nothing. */
const NOTE_LENGTH = 64;

export const cutMessage = (message: string): string => cutMiddle(message, MAX_MESSAGE_LENGTH);
export const cutStack = (stack: string): string => cutMiddle(stack, MAX_STACK_LENGTH);

/** Keeps both ends, because the frames follow the message in JavaScript, and precede it in Python. */
function cutMiddle(text: string, maxLength: number): string {
  if (text.length <= maxLength) return text;
  const kept = (maxLength - NOTE_LENGTH) / 2;
  const [head, tail] = [cutText(text, kept), text.slice(cutText(text, text.length - kept).length)];
  return `${head} ... (${text.length - head.length - tail.length} characters cut) ... ${tail}`;
}
