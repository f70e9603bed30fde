"""Shows how the backend processes the files that customers upload."""

import os
from pathlib import Path

from celery import chain, group, uuid
from celery.exceptions import TimeoutError
from celery_app import celery_app, match_orders, read_table, remove_old_reports, send_email, send_webhook, write_report

HERE = Path(__file__).parents[1]
MAIL_TO = os.environ.get("MAIL_TO", "sales@example.com")


def process(file):
    """Reads the orders and the articles in parallel, matches them, writes a report and sends notifications."""
    tables = group(
        read_table.s(str(file), ["item", "quantity", "date"]),
        read_table.s(str(HERE / "articles.csv"), ["item"]),
    )
    matching = celery_app.AsyncResult(uuid())
    notices = group(send_email.s(MAIL_TO), send_webhook.s())
    told = chain(tables, match_orders.s().set(task_id=matching.id), write_report.s(), notices).delay()
    while True:
        try:
            return told.get(timeout=0.2)[0], matching.get()
        except TimeoutError:
            # One reading, because the task may end between `state` and `info`.
            meta = celery_app.backend.get_task_meta(matching.id)
            if meta["status"] == "PROGRESS":
                print(f"\r  {meta['result']['percentage']} % matched", end="", flush=True)


for file in sorted((HERE / "orders").iterdir()):
    print(f"\n{file.name}")
    report, table = process(file)
    matches = table["rows"]
    print(f"\r  {report['orders']} orders, {report['doubtful']} to check, see {report['path']}")
    for order in matches:
        found = order["article"]
        print(f"  {order['item']:<34} {found['name']:<28} {found['score']:4.0%} by {found['by']}")
    for row in table["leftOut"]:
        print(f"  left out, {row['place']}: {row['text']} ({row['reason']})")
    if any(order["article"]["by"] == "spelling" for order in matches):
        print("  The model is away, and the worker's log says why.")

print(f"\nOld reports removed: {remove_old_reports.delay(days=30).get(timeout=60)}")
