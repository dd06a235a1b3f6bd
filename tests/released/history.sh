# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
# Sourced by tests/released.sh and tests/tidy/lint.sh: the released commits, and whether git has them.

# Lines of a commit and its version, the oldest first.
released_commits() { grep -v '^#' tests/released/commits.txt; }

# have_commit <hash>: a shallow clone that lacks it takes it from its origin.
have_commit() {
    git cat-file -e "$1^{commit}" 2>/dev/null && return
    git remote get-url origin >/dev/null 2>&1 && git fetch -q --depth 1 origin "$1" && git cat-file -e "$1^{commit}"
}
