# The handout's image, with Nonsuch. First, in the checkout: python3 dev.py wheel examples/com402
FROM python:3.15-slim

COPY nonsuch-*.whl /wheels/
RUN pip3 install --no-cache-dir /wheels/*.whl

COPY miner /miner/
WORKDIR /miner

ENTRYPOINT ["python3", "miner.py"]
