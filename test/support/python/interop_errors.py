"""A project's custom exceptions, which its workers in other languages also raise."""


class NotFound(Exception):
    def __init__(self, kind, key):
        super().__init__(kind, key)
        self.kind = kind
        self.key = key
