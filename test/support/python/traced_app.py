"""An app with OpenTelemetry's Celery instrumentation, used as both producer and worker."""
import os

from celery import Celery
from opentelemetry import trace
from opentelemetry.instrumentation.celery import CeleryInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

url = os.environ['INTEROP_BROKER']
app = Celery('traced', broker=url, backend=url, broker_connection_retry_on_startup=True)
ended = InMemorySpanExporter()
provider = TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(ended))
trace.set_tracer_provider(provider)
CeleryInstrumentor().instrument()


def span_of(span):
    """Returns the fields that identify a span and its parent."""
    ids, parent = span.get_span_context(), span.parent
    return {
        'name': span.name,
        'trace': trace.format_trace_id(ids.trace_id),
        'id': trace.format_span_id(ids.span_id),
        'parent': parent and trace.format_span_id(parent.span_id),
    }


@app.task(name='traced.python')
def end():
    return span_of(trace.get_current_span())


@app.task(name='traced.relay')
def relay():
    """Runs on the celeriac worker."""
