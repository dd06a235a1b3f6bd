// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The declarations must agree with the definitions that follow.
#include <perdure/fwd.hpp>

// Protobuf's own headers do not compile behind the macros below.
#if __has_include(<google/protobuf/message_lite.h>)
#include <google/protobuf/message_lite.h>
#endif

// What defines min and max as macros, as <windows.h> does, often comes between the standard's headers and ours.
#if __has_include(<bits/stdc++.h>)
#include <bits/stdc++.h>
#define min(a, b) (((a) < (b)) ? (a) : (b))
#define max(a, b) (((a) > (b)) ? (a) : (b))
#endif

// Qt's keywords. Qt defines some as nothing, but here each use must be an error.
#define emit 1
#define foreach 2
#define forever 3
#define signals 4
#define slots 5

#include "every_header.hpp"

static_assert(emit + foreach + forever + signals + slots == 15, "the program keeps its macros");
