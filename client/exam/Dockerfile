# The client plus Python, for running `client exam` on untrusted files in a container. See client/docs/exam.md for
# the commands. Requires the raft-lab image, which docker-compose.yml builds.
ARG PYTHON_VERSION=3.15
FROM docker.io/library/python:${PYTHON_VERSION}-slim
# The base image has no .pyc files. Import these modules once here, so that nodes need not compile them at startup.
RUN useradd --uid 10001 --no-create-home --shell /usr/sbin/nologin exam \
 && python3 -c "import argparse, asyncio, concurrent.futures, logging, multiprocessing.util, sched, xmlrpc.client, xmlrpc.server"
COPY --from=raft-lab /usr/local/bin/client /usr/local/bin/
ENV RAFT_LAB_IMAGE=1
USER exam
# Mount the files to be graded here.
WORKDIR /files
ENTRYPOINT ["client", "exam"]
CMD ["."]
