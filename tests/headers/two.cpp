// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The declarations must agree with the definitions that follow.
#include <perdure/fwd.hpp>

// What defines min and max as macros, as <windows.h> does, often comes between the standard's headers and ours.
#if __has_include(<bits/stdc++.h>)
#include <bits/stdc++.h>
#define min(a, b) (((a) < (b)) ? (a) : (b))
#define max(a, b) (((a) > (b)) ? (a) : (b))
#endif

#include "every_header.hpp"
