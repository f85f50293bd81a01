# Hearsay in a container; see docs/install.md. `nox -s portable` follows these steps without an engine.
FROM docker.io/library/python:3.15-slim-bookworm

COPY . /opt/hearsay/source
RUN python -m venv /opt/hearsay/venv
ENV PATH=/opt/hearsay/venv/bin:$PATH
RUN pip install --quiet --no-cache-dir /opt/hearsay/source

# There is no ENTRYPOINT, because GitLab starts a shell.
WORKDIR /project
