"""The bytes of MQTT packets, for scripts that need to control each write to a socket."""


def packet(first: int, body: bytes) -> bytes:
    head, length = [first], len(body)
    while length > 127:
        length, low = divmod(length, 128)
        head.append(low | 128)
    return bytes([*head, length]) + body


def text(content: str) -> bytes:
    return len(content).to_bytes(2) + content.encode()
