# SPDX-License-Identifier: Apache-2.0

PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
# Only the kubectl plugin runs on other systems than Linux.
BINARIES := $(if $(filter Linux,$(shell uname -s)),drover drover-controller drover-server) kubectl-drover

dist: ## tarballs, .deb, .rpm, image, chart and manifests in dist/release; PLATFORMS="linux/arm64 darwin/arm64" adds platforms
	@hack/dist.sh

release: ## build the release of HEAD's tag for all platforms into dist/release; needs REPOSITORY=OWNER/NAME
	@hack/release.sh

publish: ## push the image and the chart of dist/release; needs the same REPOSITORY, or REGISTRY
	@hack/publish.sh

test-release: ## build a release twice and compare, install it, and run the arm64 controller under QEMU; needs root, takes hours
	@hack/test-release.sh

install: ## install the binaries into PREFIX/bin (/usr/local for root, else ~/.local)
	@hack/build.sh $(patsubst ./cmd/drover,./standalone/cmd/drover,$(addprefix ./cmd/,$(BINARIES)))
	mkdir -p "$(DESTDIR)$(PREFIX)/bin"
	install -m 0755 $(addprefix bin/,$(BINARIES)) "$(DESTDIR)$(PREFIX)/bin"
	ln -sf kubectl-drover "$(DESTDIR)$(PREFIX)/bin/kubectl_complete-drover"

uninstall: ## remove the installed binaries; data directories are kept
	rm -f $(foreach binary,$(BINARIES) kubectl_complete-drover,"$(DESTDIR)$(PREFIX)/bin/$(binary)")

.PHONY: dist release publish test-release install uninstall
