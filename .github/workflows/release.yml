# Builds the packages of docs/operate/install.md for a tag, and keeps them as artifacts of the run.
name: release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag is the version in meson.build
        if: github.ref_type == 'tag'
        run: |
          grep -F " version : '${GITHUB_REF_NAME#v}'," meson.build

  portable:
    needs: version
    runs-on: ubuntu-latest
    container: debian:12 # The oldest supported release gives the lowest requirement on glibc.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Update the libraries that will be bundled
        run: |
          sed -i 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/debian.sources
          apt-get update
          DEBIAN_FRONTEND=noninteractive apt-get upgrade -y
      - run: scripts/package --archive --wheel --optimize --dir packages
      - uses: actions/upload-artifact@v4
        with:
          name: archive-and-wheel
          path: packages
          if-no-files-found: error
      # Whoever distributes the libraries under the LGPL must offer their sources.
      - name: Collect the sources of the bundled libraries
        run: |
          mkdir sources && cd sources
          tar -xzOf ../packages/*.tar.gz --wildcards '*/licenses/packages.txt' |
            cut -d ' ' -f 2 | sort -u | xargs apt-get source --download-only --only-source
      - uses: actions/upload-artifact@v4
        with:
          name: sources-of-bundled-libraries
          path: sources
          if-no-files-found: error

  try-on-ubuntu:
    needs: portable
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: archive-and-wheel
      - run: |
          sha256sum --check ./*.sha256
          mkdir archive && tar -xzf ./*.tar.gz -C archive --strip-components 1
          python3 -m venv wheel && wheel/bin/pip install --no-index ./*.whl
          for bin in archive/bin wheel/bin; do
            "$bin/lockstepd" --version
            "$bin/lockstep-sim" hunt --seeds 3 -- "$bin/lockstepctl" put a b --timeout 60s
          done

  debian:
    needs: version
    strategy:
      matrix:
        release: [12, 13]
    runs-on: ubuntu-latest
    container: debian:${{ matrix.release }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: scripts/setup && apt-get install -y --no-install-recommends dpkg-dev
      - run: scripts/package --optimize --dir packages
      - uses: actions/upload-artifact@v4
        with:
          name: debian-${{ matrix.release }}
          path: packages
          if-no-files-found: error

  image:
    needs: version
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build the image, and save it for docker load
        run: |
          version=$(sed -n "s/^  version : '\(.*\)',$/\1/p" meson.build)
          docker build -f server/packaging/Containerfile -t "lockstep:$version" .
          docker run --rm "lockstep:$version" --version
          file=lockstep-$version-image.tar.gz
          docker save "lockstep:$version" | gzip >"$file"
          sha256sum "$file" >"$file.sha256"
      - uses: actions/upload-artifact@v4
        with:
          name: image
          path: lockstep-*-image.tar.gz*
          if-no-files-found: error
