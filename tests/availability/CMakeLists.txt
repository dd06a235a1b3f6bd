# The structure and chain parts keep their own fragments beside this file, so that parts can grow apart.
foreach(source
    acceptance.cpp
    bernoulli.cpp
    burn_monitor.cpp
    checkpoint_interval.cpp
    comparison.cpp
    composition.cpp
    copysets.cpp
    data_at_risk.cpp
    detail/math.cpp
    detail/poisson.cpp
    detector_quality.cpp
    downtime.cpp
    durability.cpp
    estimate.cpp
    evidence_text.cpp
    exponential.cpp
    failover.cpp
    history.cpp
    live.cpp
    observed.cpp
    phase_type.cpp
    posterior.cpp
    propagate.cpp
    proportion.cpp
    quorum.cpp
    recovery_time.cpp
    renewal.cpp
    slo.cpp
    text.cpp
    trend.cpp
    two_state.cpp
    unavailability.cpp
    units.cpp
    what_if.cpp)
  perdure_test(${source} PARTS availability LABELS core)
endforeach()
perdure_test(propagate_models.cpp PARTS availability LABELS core large)

file(GLOB fragments CONFIGURE_DEPENDS *.cmake)
foreach(fragment IN LISTS fragments)
  include(${fragment})
endforeach()
