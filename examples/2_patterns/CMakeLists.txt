perdure_example(detector_quality.cpp PARTS detector EXPECT "fixed_timeout.*two_window.*chen_options.*at most one mistake")
perdure_example(detector_hung.cpp PARTS detector EXPECT "node 2 is hung: 17 wait.*node 2 is idle")
perdure_example(detector_members.cpp PARTS detector ring availability)
perdure_program(example_2_patterns_detector_pods SOURCES detector_pods.cpp PARTS detector ring secret LINK perdure::compiled_detector)
add_test(NAME example/2_patterns/detector_pods COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/detector_pods.py $<TARGET_FILE:example_2_patterns_detector_pods>)
set_tests_properties(example/2_patterns/detector_pods PROPERTIES LABELS "example;tutorial" TIMEOUT 300)

perdure_example(snapshot_upgrade.cpp PARTS snapshot EXPECT "refused: the format is newer")
# Only where cereal is there: it is an example of a codec of one's own.
find_path(PERDURE_CEREAL_INCLUDE_DIR cereal/cereal.hpp)
mark_as_advanced(PERDURE_CEREAL_INCLUDE_DIR)
if(PERDURE_CEREAL_INCLUDE_DIR)
  perdure_example(snapshot_cereal.cpp PARTS snapshot EXPECT "without the codec: what is stored is of another type")
endif()
perdure_program(example_2_patterns_snapshot_s3 SOURCES snapshot_s3.cpp PARTS snapshot_s3)
add_test(NAME example/2_patterns/snapshot_s3
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/snapshot_s3.sh $<TARGET_FILE:example_2_patterns_snapshot_s3>)
set_tests_properties(example/2_patterns/snapshot_s3 PROPERTIES LABELS "example" TIMEOUT 120 SKIP_RETURN_CODE 77)

perdure_example(wal_follow.cpp PARTS wal EXPECT "replica: 6.*forget everything behind position 4.*replica: 7 .order 5, agreed.*replica: ends")
perdure_program(example_2_patterns_wal_outbox SOURCES wal_outbox.cpp PARTS durable)
add_test(NAME example/2_patterns/wal_outbox
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/wal_outbox.sh $<TARGET_FILE:example_2_patterns_wal_outbox>)
set_tests_properties(example/2_patterns/wal_outbox PROPERTIES LABELS "example" TIMEOUT 120)
perdure_example(state_outbox.cpp PARTS durable
  EXPECT "^mailed: a lamp for Ada.mailed: a lamp for Bo.the program crashes.ignored: a lamp for Bo.mailed: a lamp for Cy.0 mails are left")
perdure_example(wal_encrypted.cpp PARTS wal_lz4 wal_aes_gcm EXPECT "replayed [0-9]+ bytes.*needs key 1: the log is encrypted with another key")

perdure_example(availability_bernoulli.cpp PARTS availability)
perdure_example(availability_durability.cpp PARTS availability EXPECT "3 copies .*4 \\+ 2 fragments")
perdure_example(availability_incidents.cpp PARTS availability EXPECT "worsening|more frequent")
perdure_example(availability_month.cpp PARTS availability EXPECT "met with probability 0\\.65")
perdure_example(availability_what_if.cpp PARTS availability EXPECT "1\\. +\\+[0-9.]+ nines")

perdure_example(durable_commands.cpp PARTS durable EXPECT "lamps: 10.*lamps: 7")
# Else it goes on from the last run.
add_test(NAME example/2_patterns/empty_warehouse COMMAND ${CMAKE_COMMAND} -E rm -rf warehouse WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
set_tests_properties(example/2_patterns/empty_warehouse PROPERTIES LABELS example FIXTURES_SETUP empty_warehouse)
set_tests_properties(example/2_patterns/durable_commands PROPERTIES FIXTURES_REQUIRED empty_warehouse)
perdure_example(durable_simulated.cpp PARTS durable simulation
                EXPECT "seed [0-9]+: [0-9]+ deposits were acknowledged, the accounts hold [0-9]+.*each is there once.*was opened 6 times")
perdure_example(linearizability.cpp PARTS durable simulation
                EXPECT "not linearizable: nothing explains.*30 seeds, [0-9]+ operations, linearizable")
find_package(nlohmann_json CONFIG QUIET)
if(nlohmann_json_FOUND AND NOT CMAKE_PREFIX_PATH) # The system's headers must not mix with those of another toolchain.
  perdure_example(durable_host.cpp PARTS durable LINK nlohmann_json::nlohmann_json EXPECT "^position 1[^p]*position 2.*12,.theme")
endif()

find_library(PERDURE_LIBUV uv)
mark_as_advanced(PERDURE_LIBUV)
if(PERDURE_LIBUV)
  perdure_example(host_libuv.cpp PARTS detector durable LINK ${PERDURE_LIBUV} EXPECT "node 2 is up.node 2 is down.departures on disk: [1-9]")
endif()

perdure_example(replicated_decision.cpp PARTS replicated EXPECT "1 proposes itself: member 1 is in charge.*3 proposes itself: member 1 is in charge")
perdure_example(replicated_from_durable.cpp PARTS replicated EXPECT "alone: 3.*first member of the group: 4.*with a second member: 5")
perdure_example(replicated_client.cpp PARTS replicated EXPECT "(^|\n)3 apples are left")
perdure_example(replicated_several.cpp PARTS replicated workflow EXPECT "in stock: [0-9]*[02468]0.*stocktaking: by this process.*order-17: a box of apples")
foreach(release IN ITEMS 1 2)
  perdure_program(example_2_patterns_replicated_upgrade_${release} SOURCES replicated_upgrade.cpp PARTS replicated)
  target_compile_definitions(example_2_patterns_replicated_upgrade_${release} PRIVATE RELEASE=${release})
endforeach()
add_test(NAME example/2_patterns/replicated_upgrade
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/replicated_upgrade.sh $<TARGET_FILE:example_2_patterns_replicated_upgrade_1> $<TARGET_FILE:example_2_patterns_replicated_upgrade_2>)
set_tests_properties(example/2_patterns/replicated_upgrade PROPERTIES LABELS "example" TIMEOUT 240)
perdure_program(example_2_patterns_sharded_meters SOURCES sharded_meters.cpp PARTS sharded secret)
add_test(NAME example/2_patterns/sharded_meters
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/sharded_meters.py $<TARGET_FILE:example_2_patterns_sharded_meters> $<TARGET_FILE:perdure-ctl>)
set_tests_properties(example/2_patterns/sharded_meters PROPERTIES LABELS "example;tutorial" TIMEOUT 400)
perdure_example(entities_wallet.cpp PARTS entities LINK perdure::compiled_sharded
  EXPECT "ann has received 30.*\nann 700. bob 100. .*16 shards: ann 700. bob 100. inn 200. .*64 shards: ann 700. bob 100. cid 50. inn 150. ")
perdure_example(coordination_lock.cpp PARTS replicated EXPECT "first holder: 1.*second holder: 1.*first holder, late: 0")
perdure_example(coordination_settings.cpp PARTS replicated EXPECT "settings/colour = green.*settings/limit = 200")
perdure_program(example_2_patterns_coordination_etcd SOURCES coordination_etcd.cpp PARTS standby replicated_etcd)
add_test(NAME example/2_patterns/coordination_etcd
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/coordination_etcd.sh $<TARGET_FILE:example_2_patterns_coordination_etcd>)
set_tests_properties(example/2_patterns/coordination_etcd PROPERTIES LABELS "example" TIMEOUT 120 SKIP_RETURN_CODE 77)

if(durable_sqlite IN_LIST PERDURE_OPTIONAL_PARTS)
  perdure_program(example_2_patterns_sqlite_bank SOURCES sqlite_bank.cpp PARTS backup replicated durable_sqlite)
  add_test(NAME example/2_patterns/sqlite_bank
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/sqlite_bank.sh $<TARGET_FILE:example_2_patterns_sqlite_bank> $<TARGET_FILE:perdure-ctl>)
  set_tests_properties(example/2_patterns/sqlite_bank PROPERTIES LABELS example TIMEOUT 300)
  perdure_example(sqlite_existing_code.cpp PARTS durable_sqlite
                  EXPECT "^300: paid.5000: ann has too little.200: paid.bob has 1500.300: paid.5000: ann has too little.200: paid.bob has 1500")
  if(CMAKE_SYSTEM_NAME STREQUAL "Linux") # A SQLite may lack these functions, so their references must be weak.
    add_test(NAME example/2_patterns/sqlite_optional_calls COMMAND ${CMAKE_NM} -u $<TARGET_FILE:example_2_patterns_sqlite_existing_code>)
    set_tests_properties(example/2_patterns/sqlite_optional_calls PROPERTIES LABELS example
      PASS_REGULAR_EXPRESSION "w sqlite3_deserialize.*w sqlite3_progress_handler")
  endif()
endif()

perdure_example(standby_backup.cpp PARTS backup EXPECT "backed up to position 1000.*the new machine: 1001")

perdure_example(retry_database.cpp PARTS retry
  EXPECT "it is well.*it hangs: 0 of 150 requests.*it answers again.*never more than 8 queries at once")
perdure_example(retry_replicas.cpp PARTS retry ring EXPECT "hedged.*\n[1-9][0-9]* reads went to a second server")
perdure_example(retry_supervisor.cpp PARTS retry EXPECT "given up, since it failed 3 times")

perdure_example(transaction_three_phase.cpp PARTS transaction)

perdure_example(workflow_exactly_once.cpp PARTS workflow EXPECT "process dies.*has booked order-17/pay/0 before.*has booked 1 payment\n")
perdure_example(workflow_nightly.cpp PARTS workflow EXPECT "is started again.*night 3: 10 old files are gone")
perdure_program(example_2_patterns_workflow_traces SOURCES workflow_traces.cpp PARTS workflow) # tests/system runs it with a collector.

perdure_example(placement_preview.cpp PARTS placement EXPECT "node-4 may be switched off")
perdure_example(repair_copies.cpp PARTS repair world EXPECT "equal: 0 items fetched.*mended: 4 items fetched.*1 undecided.*nobody can decide about price/0777.*both have 10001 prices")
perdure_example(crash_testing.cpp PARTS simulation EXPECT "was promised and is gone; the power was cut at cut [0-9]+.*nothing found in [0-9]+ states")

set(with_servers coordination_etcd snapshot_s3)
list(TRANSFORM with_servers PREPEND example/2_patterns/)
set_property(TEST ${with_servers} APPEND PROPERTY LABELS services)
