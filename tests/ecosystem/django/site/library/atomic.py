"""Middleware that runs each request in a transaction, like Django's ATOMIC_REQUESTS."""

from django_mongodb_backend import transaction


class AtomicRequests:
    def __init__(self, get_response):
        self.get_response = get_response

    def __call__(self, request):
        return self.get_response(request)

    def process_view(self, request, view, args, kwargs):
        return transaction.atomic(view)(request, *args, **kwargs)
