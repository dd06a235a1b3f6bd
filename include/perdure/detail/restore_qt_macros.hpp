// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Gives the program back the macros that hide_qt_macros.hpp has removed.

#pragma pop_macro("emit")
#pragma pop_macro("foreach")
#pragma pop_macro("forever")
#pragma pop_macro("signals")
#pragma pop_macro("slots")
