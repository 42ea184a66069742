# SPDX-License-Identifier: Apache-2.0
# The image with drover-controller and drover-server. `make dist` builds one without Docker.
#
#   docker build --build-arg VERSION=v0.4.0 --build-arg COMMIT=$(git rev-parse --short=12 HEAD) -t drover-controller .
#
# The builder needs Go's module proxy; the result holds the two static binaries and root certificates.
ARG GO_VERSION=1.26
FROM golang:${GO_VERSION} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
ARG COMMIT
RUN stamp=github.com/drover-dev/drover/internal/version && \
    CGO_ENABLED=0 go build -ldflags="-s -w -X $stamp.version=$VERSION -X $stamp.commit=$COMMIT" -o /out/ ./cmd/drover-controller ./cmd/drover-server

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /
USER 65532:65532
ENTRYPOINT ["/drover-controller"]
