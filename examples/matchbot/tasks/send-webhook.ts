/** Sends a report to a webhook. The signature (standardwebhooks.com) lets the receiver verify the sender. */
import { Webhook } from 'standardwebhooks';
import { app } from '../app.ts';
import type { Report } from './write-report.ts';

export const sendWebhook = app.task(
  'app.tasks.notifications.send_webhook',
  { bind: true, autoretryFor: [Error], retryBackoff: 2, maxRetries: 8 }, // after 2, 4, 8 ... seconds
  async (task, report: Report): Promise<Report> => {
    const { WEBHOOK_URL: url = '', WEBHOOK_SECRET: secret = '' } = process.env;
    const body = JSON.stringify({ type: 'report.ready', data: report });
    const id = task.request.id; // constant across retries, so that the receiver can drop duplicates
    const now = new Date();
    const response = await fetch(url, {
      method: 'POST',
      redirect: 'error',
      body,
      headers: {
        'Content-Type': 'application/json',
        'Webhook-Id': id,
        'Webhook-Timestamp': String(Math.floor(now.getTime() / 1000)),
        'Webhook-Signature': new Webhook(secret).sign(id, now, body),
      },
      signal: task.signal,
    });
    if (!response.ok) throw new Error(`${url} answered ${response.status}`);
    return report;
  },
);
