"""The six tasks of the realistic traffic. Each reads its arguments and returns a small result, but does no other work.

realistic-tasks.mjs has the same tasks for Node.js.
"""


def send_email(to, subject, body):
    return {"accepted": [to], "subject": subject, "characters": len(body)}


def sync_order(order):
    return {"number": order["number"], "cents": sum(line["cents"] * line["quantity"] for line in order["lines"])}


def deliver_webhook(url, payload, attempt):
    return {"url": url, "characters": len(payload), "attempt": attempt}


def index_document(document_id, title, paragraphs):
    return {"id": document_id, "title": title, "paragraphs": len(paragraphs)}


def resize_image(path, widths):
    return [f"{width}/{path}" for width in widths]


def refresh_account(account_id, force):
    return account_id if force else None


TASKS = {
    "mail.tasks.send_email": send_email,
    "orders.tasks.sync_order": sync_order,
    "integrations.webhooks.deliver_webhook": deliver_webhook,
    "search.tasks.index_document": index_document,
    "media.tasks.resize_image": resize_image,
    "accounts.tasks.refresh_account": refresh_account,
}
