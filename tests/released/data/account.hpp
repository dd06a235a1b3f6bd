// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_ACCOUNT_HPP
#define PERDURE_TESTS_RELEASED_DATA_ACCOUNT_HPP

/// A participant of transactions.
struct bank_account {
    long cents = 0, held = 0;
    bool prepare(long by)
    {
        if (cents - held + by < 0)
            return false;
        held -= by < 0 ? by : 0;
        return true;
    }
    void commit(long by)
    {
        abort(by);
        cents += by;
    }
    void abort(long by) { held += by < 0 ? by : 0; }
    void serialize(auto& archive, unsigned) { archive& cents& held; }
};

#endif
