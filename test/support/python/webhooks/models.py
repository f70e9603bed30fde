from django.db import models


class Webhook(models.Model):
    url = models.TextField()
    body = models.TextField()


class Delivery(models.Model):
    webhook = models.OneToOneField(Webhook, models.CASCADE)
    status = models.IntegerField()


class Run(models.Model):
    """Records each start of a task, with the id of its call."""

    task = models.TextField()
    webhook = models.IntegerField()
    call = models.TextField()
