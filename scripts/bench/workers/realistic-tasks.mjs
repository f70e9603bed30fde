/** The tasks of realistic_tasks.py for Node.js workers, by name. Parameters have the names of Python's keyword arguments. */
export const realisticTasks = {
  'mail.tasks.send_email': (to, subject, body) => ({ accepted: [to], subject, characters: body.length }),
  'orders.tasks.sync_order': (order) => ({
    number: order.number,
    cents: order.lines.reduce((sum, line) => sum + line.cents * line.quantity, 0),
  }),
  'integrations.webhooks.deliver_webhook': (url, payload, attempt) => ({ url, characters: payload.length, attempt }),
  'search.tasks.index_document': (id, title, paragraphs) => ({ id, title, paragraphs: paragraphs.length }),
  'media.tasks.resize_image': (path, widths) => widths.map((width) => `${width}/${path}`),
  'accounts.tasks.refresh_account': (id, force) => (force ? id : null),
};

/** Calls a task for a worker that cannot bind keyword arguments. The recording has them in the order of the parameters. */
export const callTask = (name, args, kwargs) => realisticTasks[name](...args, ...Object.values(kwargs));
