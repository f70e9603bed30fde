from django.db import models


class Invoice(models.Model):
    title = models.TextField()


class Note(models.Model):
    """Records that a Python task ran in this tenant's schema, with the value that it got."""

    path = models.TextField()
    value = models.JSONField()
