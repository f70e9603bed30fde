from celery import current_task, shared_task

from .models import Delivery, Run, Webhook


def record_run(webhook_id):
    Run.objects.create(task=current_task.name, webhook=webhook_id, call=current_task.request.id)


@shared_task(name='shop.load_webhook', acks_late=True)
def load_webhook(webhook_id):
    record_run(webhook_id)
    return Webhook.objects.values('url', 'body').get(id=webhook_id)


@shared_task(name='shop.save_delivery', acks_late=True)
def save_delivery(webhook_id, status):
    record_run(webhook_id)
    Delivery.objects.update_or_create(webhook_id=webhook_id, defaults={'status': status})


@shared_task(name='shop.read_body', acks_late=True, ignore_result=True)
def read_body(webhook_id):
    return Webhook.objects.get(id=webhook_id).body
