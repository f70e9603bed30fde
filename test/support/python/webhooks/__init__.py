"""An app for django_site: the Python tasks that test/fixtures/apps/webhooks.mjs calls as steps."""
