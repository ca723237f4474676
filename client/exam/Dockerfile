# The lab's client and Python: `client exam` for files that must not run on your own machine. client/docs/exam.md has
# the commands. docker-compose.yml builds the image raft-lab.
FROM python:3.13-slim
# This image has no compiled modules (.pyc). These imports compile them once, so that not every node must do it.
RUN useradd --uid 10001 --no-create-home --shell /usr/sbin/nologin exam \
 && python3 -c "import argparse, asyncio, concurrent.futures, logging, multiprocessing.util, sched, xmlrpc.client, xmlrpc.server"
COPY --from=raft-lab /usr/local/bin/client /usr/local/bin/
ENV RAFT_LAB_IMAGE=1
USER exam
# The files to judge are mounted here.
WORKDIR /files
ENTRYPOINT ["client", "exam"]
CMD ["."]
