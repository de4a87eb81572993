# midge: make demo shows it, make test checks it.

GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
LDFLAGS  = -s -w -X github.com/midge-nats/midge/server.build=$(VERSION)
FUZZTIME ?= 3s

.PHONY: help demo test check unit blackbox bench fuzz lint build pictures image image-test package compose-test soak planted man conformance conformance-update clean

help: ## what there is
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F':.*## ' '{printf "  make %-20s %s\n", $$1, $$2}'

demo: build ## start a small system, send a traced message through it, show its path here and in trace.html
	@./midge demo --html trace.html

test: ## everything that CI runs
	@.ci/test

check: ## format, vet and the rules of the house
	@test -z "$$(gofmt -l .)" || { echo "not formatted:"; gofmt -l .; exit 1; }
	$(GO) vet ./...
	$(GO) test ./internal/lint

unit: ## unit tests with the race detector, random histories in short
	$(GO) test -race -short $$($(GO) list ./... | grep -v /test/)

blackbox: ## tests of the program from outside
	$(GO) test ./test/...

bench: ## benchmarks
	$(GO) test -run '^$$' -bench . -benchmem ./...

fuzz: ## each fuzz target for FUZZTIME
	@.ci/fuzz $(FUZZTIME)

pictures: build ## take the pictures of the README anew, with chromium
	MIDGE_PICTURES=$(CURDIR)/docs MIDGE_TEST_BIN=$(CURDIR)/midge $(GO) test -count 1 -run ReadmePictures ./test/browser

soak: ## random tests for FACTOR times as long as in CI
	@.ci/soak $(or $(FACTOR),10)

planted: ## plant defects in replication, one at a time, and see that tests find them
	MIDGE_PLANTED=1 $(GO) test -v -count 1 -timeout 30m ./test/planted

lint: ## golangci-lint, pinned in internal/tools; built the first time, which takes minutes
	@tool=$$(.ci/tool internal/tools) && $$tool run

build: ## the static binary ./midge
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o midge ./cmd/midge

image: build ## a container image around the binary, from scratch
	docker build -t midge:$(VERSION) -t midge:latest .

image-test: image ## use the container image as people do, where a Docker engine answers
	MIDGE_TEST_IMAGE=midge:latest $(GO) test -v ./test/image
	MIDGE_TEST_IMAGE=midge:latest $(GO) test -v -modfile test/image/testcontainers.mod ./test/image/testcontainers_test.go

package: ## .deb, .rpm, archives and checksums for all systems, in ./dist
	@packaging/build $(PLATFORMS)

compose-test: image ## start deploy/compose, cut it, heal it, where a Docker engine answers
	@.ci/compose

man: build ## man pages in ./man
	mkdir -p man && ./midge man man

conformance: build ## recorded scenarios, where the runner is beside the repository
	@.ci/conformance

conformance-update: build ## note which scenarios pass now
	@.ci/conformance --update

clean: ## what was built
	rm -rf midge man dist trace.html
