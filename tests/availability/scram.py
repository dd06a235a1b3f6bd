# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Compares the tool's result and every point of its curve with SCRAM's. scram.sh calls it."""

import json
import math
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

MISSION, STEPS = 1000, 200
TOLERANCE = 1e-5  # SCRAM prints six digits.
EXAMPLES = ["BSCU/BSCU", "HIPPS/HIPPS", "Lift/lift", "SmallTree/SmallTree", "Theatre/theatre", "ThreeMotor/three_motor",
            "TwoTrain/two_train", "TwoTrain/common_cause", "ne574/ne574", "Chinese/chinese Chinese/chinese-basic-events",
            "Baobab/baobab2 Baobab/baobab2-basic-events"]


def law(tag: str, *numbers: float, time: str = "<system-mission-time/>") -> str:
    arguments = "".join(f"<float value='{x}'/>" for x in numbers)
    return f"<{tag}>{arguments}{time}</{tag}>"


LAWS = {
    "exponential": law("exponential", 1e-4),
    "fixed time": law("exponential", 1e-4, time="<float value='24'/>"),
    "failure on demand": law("GLM", 0.05, 1e-4, 1e-2),
    "late wear": law("Weibull", 2000, 1.5, 300),
    "periodic test": law("periodic-test", 1e-4, 330, 330),
    "periodic test with repair": law("periodic-test", 1e-4, 0.05, 330, 100),
    "arithmetic": law("mul", 1e-5),
}


def models(directory: Path) -> Iterator[tuple[str, list[Path]]]:
    """SCRAM's examples, and each law in a vote of three events."""
    for example in EXAMPLES:
        yield example.split()[0], [Path(f"/usr/share/scram/input/{name}.xml") for name in example.split()]
    members = "".join(f"<basic-event name='{event}'/>" for event in "abc")
    top = f"<define-gate name='top'><atleast min='2'>{members}</atleast></define-gate>"
    for name, expression in LAWS.items():
        independent = "".join(f"<define-basic-event name='{event}'>{expression}</define-basic-event>" for event in "abc")
        common = (f"<define-CCF-group name='group' model='beta-factor'><members>{members}</members>"
                  f"<distribution>{expression}</distribution><factor level='3'><float value='0.1'/></factor></define-CCF-group>")
        for kind, events in (("independent", independent), ("common cause", common)):
            file = directory / "model.xml"
            file.write_text(f"<opsa-mef><define-fault-tree name='tree'>{top}{events}</define-fault-tree></opsa-mef>")
            yield f"{name}, {kind}", [file]


def difference(tool: str, files: list[Path]) -> str:
    """The first difference; empty if there is none."""
    ours = json.loads(subprocess.check_output([tool, "--json", "--mission", str(MISSION), *files]))
    report = ElementTree.fromstring(subprocess.check_output(
        ["scram", "--bdd", "--probability=true", "--ccf=true", f"--mission-time={MISSION}", f"--time-step={MISSION / STEPS}", *files]))
    (result,) = report.iter("sum-of-products")
    curve = {float(point.attrib["X"]): float(point.attrib["Y"]) for point in report.iter("point")}
    if not len(curve) == len(ours["curve"]) == STEPS + 1:
        return f"the curve has {len(ours['curve'])} points, and SCRAM's {len(curve)}"
    values = [("the result", ours["unavailability"], float(result.attrib["probability"]))]
    values += [(f"the point at {hours:g} h", down, curve[round(hours, 6)]) for hours, down in ours["curve"]]
    return next((f"{what} is {mine:.6g}, and SCRAM's {theirs:.6g}" for what, mine, theirs in values
                 if not math.isclose(mine, theirs, rel_tol=TOLERANCE)), "")


def main() -> None:
    differences = []
    with tempfile.TemporaryDirectory() as directory:
        for name, files in models(Path(directory)):
            differences.append(difference(sys.argv[1], files))
            print(f"{name:<42} {differences[-1] or 'agrees'}", flush=True)
    print(f"{differences.count('')} of {len(differences)} models agree with SCRAM")
    sys.exit(any(differences))


if __name__ == "__main__":
    main()
