# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs word_count_task for each file as a task of Spark: spark.py PROGRAM SHARED FILE...

rdd.pipe() would give the program no environment, and not tell it which attempt it is.
"""

import os
import subprocess
import sys
from collections.abc import Iterable, Iterator

from pyspark import TaskContext
from pyspark.sql import SparkSession


def main(program: str, shared: str, files: list[str]) -> None:
    def count(partition: Iterable[str]) -> Iterator[str]:
        context = TaskContext.get()
        assert context is not None
        # taskAttemptId() differs for all attempts of all tasks, also when a stage is run again.
        told = {"TASK": str(context.partitionId()), "ATTEMPT": str(context.taskAttemptId())}
        for file in partition:
            done = subprocess.run([program, file, shared], env=os.environ | told, stdout=subprocess.PIPE, check=True, text=True)
            yield done.stdout.strip() + ("; Spark has repeated this task" if context.attemptNumber() else "")

    spark = SparkSession.builder.appName("word count").getOrCreate()
    for line in spark.sparkContext.parallelize(files, len(files)).mapPartitions(count).collect():
        print(line)
    spark.stop()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], sys.argv[3:])
