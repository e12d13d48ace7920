<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="redlock chaos" tests="8" failures="1" errors="0" time="0.000">
  <testsuite name="chaos.sim" tests="2" failures="0" errors="0" skipped="0" time="0.000">
    <testcase classname="chaos.sim" name="tokens (fencing)"></testcase>
    <testcase classname="chaos.sim" name="passed with 1 warning">
      <system-out>sim: 1 of 200 plans had a minor timing finding, which is only a warning. Use --strict to fail on any finding.&#xA;&#xA;Warning: a waiter was overtaken by a later call (liveness)&#xA;sim, seed 3, finding 1 of 1: a: client 7 waited until 14.032s&#xA;replay: redlock chaos replay sim-3.plan&#xA;</system-out>
    </testcase>
  </testsuite>
  <testsuite name="chaos.stack" tests="2" failures="1" errors="0" skipped="0" time="0.000">
    <testcase classname="chaos.stack" name="tokens (fencing)"></testcase>
    <testcase classname="chaos.stack" name="overlap (mutual exclusion)">
      <failure message="Failed: two clients held the same lock (mutual exclusion)">stack: overlap (mutual exclusion): violated.&#xA;&#xA;Failed: two clients held the same lock (mutual exclusion)&#xA;stack, seed 4, finding 1 of 1: a: granted twice&#xA;replay: redlock chaos replay stack-4.plan&#xA;</failure>
    </testcase>
  </testsuite>
  <testsuite name="chaos.processes" tests="2" failures="0" errors="0" skipped="1" time="0.000">
    <testcase classname="chaos.processes" name="tokens (fencing)"></testcase>
    <testcase classname="chaos.processes" name="invalid plans">
      <skipped message="2 invalid plans">processes: 2 of 200 plans did not count towards coverage, because a fault could not be injected or healed.&#xA;  seed 9: no such process&#xA;</skipped>
    </testcase>
  </testsuite>
  <testsuite name="chaos.run" tests="2" failures="0" errors="0" skipped="1" time="0.000">
    <testcase classname="chaos.run" name="at least one tier ran"></testcase>
    <testcase classname="chaos.run" name="tier docker">
      <skipped message="no daemon"></skipped>
    </testcase>
    <system-out>Failed: two clients held the same lock (mutual exclusion)&#xA;0 acquisitions, 0 faults of 0 kinds, 0 double grants, 0 stale writes; no negative controls run&#xA;mutual exclusion (C1): violated&#xA;fencing (C2): ok&#xA;verdict: violated&#xA;  stack: overlap (mutual exclusion): violated.&#xA;sim: 1 of 200 plans had a minor timing finding, which is only a warning. Use --strict to fail on any finding.&#xA;processes: 2 of 200 plans did not count towards coverage, because a fault could not be injected or healed.&#xA;  seed 9: no such process&#xA;&#xA;Failed: two clients held the same lock (mutual exclusion)&#xA;stack, seed 4, finding 1 of 1: a: granted twice&#xA;replay: redlock chaos replay stack-4.plan&#xA;&#xA;Warning: a waiter was overtaken by a later call (liveness)&#xA;sim, seed 3, finding 1 of 1: a: client 7 waited until 14.032s&#xA;replay: redlock chaos replay sim-3.plan&#xA;&#xA;to repeat the run: redlock chaos --seed 3&#xA;</system-out>
  </testsuite>
</testsuites>
