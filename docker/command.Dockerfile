# This image contains the redlock command. Use it to run commands such as `redlock doctor`, or copy the binary into your
# own image:
#	COPY --from=ghcr.io/quorumlock/redlock /redlock /usr/local/bin/redlock
# The build context is created by .ci/dist.
FROM scratch
ARG TARGETARCH=amd64
COPY linux-${TARGETARCH}/redlock /redlock
COPY ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
USER 65534:65534
ENTRYPOINT ["/redlock"]
