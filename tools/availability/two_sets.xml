<?xml version="1.0"?>
<!-- A and B, or B and C, with probabilities 0.1, 0.2, 0.3: 0.074 in all. -->
<opsa-mef>
  <define-fault-tree name="two-sets">
    <define-gate name="top"><or><gate name="first"/><gate name="second"/></or></define-gate>
    <define-gate name="first"><and><basic-event name="A"/><basic-event name="B"/></and></define-gate>
    <define-gate name="second"><and><basic-event name="B"/><basic-event name="C"/></and></define-gate>
    <define-basic-event name="A"><float value="0.1"/></define-basic-event>
    <define-basic-event name="B"><float value="0.2"/></define-basic-event>
    <define-basic-event name="C"><float value="0.3"/></define-basic-event>
  </define-fault-tree>
</opsa-mef>
