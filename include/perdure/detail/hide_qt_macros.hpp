// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Qt defines these words as macros, and perdure and Asio use them as names. A header includes this
// file first and restore_qt_macros.hpp last. Such pairs nest, so neither file has a guard.

#include <perdure/config.hpp>

#pragma push_macro("emit")
#undef emit
#pragma push_macro("foreach")
#undef foreach
#pragma push_macro("forever")
#undef forever
#pragma push_macro("signals")
#undef signals
#pragma push_macro("slots")
#undef slots
