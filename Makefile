# make demo shows midge at work, and make test tests it.

GO      ?= go
VERSION ?= $(shell awk -F'"' '/^var build =/ {print $$2}' server/version.go)
LDFLAGS  = -s -w -X github.com/midge-nats/midge/server.build=$(VERSION)

# What these do is in .ci/target.
CHECKS = test faults lint api vuln race random workloads interop browser docker package platforms fuzz soak planted growth cover

.PHONY: $(CHECKS) help demo check release-check bench bench-compare build pictures image clock-steps man version clean

help: ## what there is
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F':.*## ' '{printf "  make %-20s %s\n", $$1, $$2}'

demo: build ## start a small shop, find its slow service, and show one order here and in trace.html
	@./midge demo --html trace.html

test: ## the tests that need only Go and git, except for faults and workloads
faults: ## clusters under kills, stalled links and simulated power failures
lint: ## format, vet, tsc, golangci-lint (built at its first use)
api: ## compare the exported names with those of the last release
vuln: ## govulncheck, if Go's vulnerability database or VULNDB can be reached
race: ## unit tests and the quicker tests of embedded servers, with the race detector
random: ## longer runs of the random tests, always with the same seeds
workloads: ## see that each benchmark of bench-compare runs, and how much memory loaded servers use
interop: ## tests with nats-server, released versions of midge, MQTT clients, haproxy, Prometheus and a Collector
browser: ## the pages, in chromium
docker: ## the container image and deploy/compose
package: ## .deb, .rpm, archives and checksums in ./dist, for all systems or PLATFORMS; tries the .deb
platforms: ## check the code for 386, arm, macOS and Windows
fuzz: ## each fuzz target for FUZZTIME (2s)
soak: ## random tests with new seeds, FACTOR (10) times as many as in random; fuzzing, more of race, planted and growth
planted: ## plant defects in replication and security, one at a time, and see that tests find them
growth: ## see that the CPU time of each operation follows its job, in systems of two sizes
cover: ## make test and make faults with statement coverage by package, profile in cover.out
$(CHECKS):
	@.ci/target $@

release-check: ## the checks that are too slow for .ci/run; SKIP leaves out some of its targets
	@.ci/release-check

check: ## the quick part of lint: format, vet, and the rules in internal/testkit/lint
	@test -z "$$(gofmt -l .)" || { echo "not formatted:"; gofmt -l .; exit 1; }
	$(GO) vet ./...
	$(GO) test ./internal/testkit/lint

bench: ## benchmarks
	$(GO) test -run '^$$' -bench . -benchmem ./...

# $(value RUN) keeps the $ at the end of a regular expression.
bench-compare: build ## measure beside nats-server, and rewrite the published figures; RUN (a regexp) only prints; ROUNDS (5), SCALE (1), PACE (1m); BEHIND=1 also tries the other workloads; RESUME=1 keeps what compare.json has
	peer=$$(.ci/peers | grep /nats-server-v) && \
	$(GO) run ./test/compare -bin midge=./midge -bin nats-server="$$peer" \
		-page docs/reference/performance.md -readme README.md -mosquitto $(if $(BEHIND),-behind) -json compare.json $(if $(RESUME),-resume) \
		-rounds $(or $(ROUNDS),5) -scale $(or $(SCALE),1) -pace $(or $(PACE),1m) $(if $(value RUN),-run '$(value RUN)')

pictures: build ## retake the pictures of the README, with chromium
	MIDGE_PICTURES=$(CURDIR)/docs/images MIDGE_TEST_BIN=$(CURDIR)/midge $(GO) test -count 1 -run ReadmePictures ./test/tracing

clock-steps: ## step the wall clock under running servers; rebuilds the standard library
	MIDGE_CLOCK_STEPS=1 $(GO) test -v -count 1 -timeout 30m -run ClockSteps ./test/faults/process

build: ## the static binary ./midge
	CGO_ENABLED=0 $(GO) build -trimpath -gcflags=all=-dwarf=false -ldflags '$(LDFLAGS)' -o midge ./cmd/midge

image: build ## a container image around the binary, from scratch
	docker build -t midge:$(VERSION) -t midge:latest .

man: build ## man pages in ./man
	mkdir -p man && ./midge man man

version: ## print midge's version, which names the packages and the image
	@echo $(VERSION)

clean: ## what was built
	rm -rf midge man dist trace.html cover.out
