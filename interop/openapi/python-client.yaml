# Media types that the generator does not know are returned as bytes.
content_type_overrides:
  application/vnd.banyan.snapshot: application/octet-stream
  application/x-ndjson: application/octet-stream
