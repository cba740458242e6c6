"""The bytes of MQTT packets, for scripts that need to control each write to a socket."""


def packet(first: int, body: bytes) -> bytes:
    """For a body of less than 16 KiB."""
    high, low = divmod(len(body), 128)
    return bytes([first, low | 128, high] if high else [first, low]) + body


def text(content: str) -> bytes:
    return len(content).to_bytes(2) + content.encode()
