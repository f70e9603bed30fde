/** Emails a report, with the spreadsheet attached. */
import { createTransport, type NodemailerError } from 'nodemailer';
import { app } from '../app.ts';
import type { Report } from './write-report.ts';

/** SMTP codes from this value up are permanent errors, so a retry would fail too. */
const PERMANENT_FROM = 500;

/** Nodemailer itself refuses a malformed address, so that error has no SMTP code. */
const isPermanent = ({ code, responseCode }: NodemailerError): boolean =>
  responseCode === undefined ? code === 'EENVELOPE' : responseCode >= PERMANENT_FROM;

export const sendEmail = app.task(
  'app.tasks.notifications.send_email',
  { bind: true, maxRetries: 8 },
  async (task, report: Report, to: string): Promise<Report> => {
    const { SMTP_URL: url, MAIL_FROM: from = 'MatchBot <matchbot@example.com>' } = process.env;
    if (!url) throw new Error('SMTP_URL is not set: name the mail server, such as smtps://user:password@host');
    try {
      await createTransport(url).sendMail({
        from,
        to,
        messageId: `<${task.request.id}@matchbot>`, // constant across retries, so that a mailbox can drop a duplicate
        subject: `Orders matched: ${report.orders}, to check: ${report.doubtful}`,
        text: `The report is attached. Rows that were left out: ${report.leftOut}.`,
        attachments: [{ filename: 'report.xlsx', path: report.path }],
      });
    } catch (error) {
      if (isPermanent(error as NodemailerError)) throw error;
      throw task.retry({ exc: error, countdown: 2 ** (task.request.retries + 1) });
    }
    return report;
  },
);
