// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* What it costs to reach the engines of others through perdure, beside the least that a program can send itself.
 *
 *   S3: 1 GiB as a snapshot; needs PERDURE_S3, which names a server
 *   backup: commands while a durable state is backed up there
 *   etcd: one compare and swap at a time; needs PERDURE_ETCD, which names scripts/etcd.sh
 *
 *     benchmark_engines [--smoke] [--svg file]
 */

#include "engines/backup.hpp"
#include "engines/etcd.hpp"
#include "engines/s3.hpp"
#include "support/comparison.hpp"
#include "support/measure.hpp"
#include "support/summary.hpp"

#include <string>

int main(int argc, char** argv)
{
    auto const s = benchmark::settings::from(argc, argv);
    benchmark::summary totals;
    benchmark::print_header();
    benchmark::comparison picture;
    benchmark::measure_s3(s, totals, picture);
    benchmark::measure_backup(s, totals, picture);
    benchmark::measure_etcd(s, totals, picture);
    totals.print();
    for (int i = 1; i + 1 < argc; ++i)
        if (std::string(argv[i]) == "--svg")
            picture.draw(argv[i + 1], "What it takes");
}
