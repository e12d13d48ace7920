package democmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/quorum"
)

// frameLocked returns the lines of the full-screen view for a terminal of the given size: a header, a line
// for each node and each name, the totals, and as many of the latest events as fit.
func (d *demo) frameLocked(width, height int) []display.Line {
	now := d.now()
	var blank display.Line
	lines := []display.Line{d.headerLine(now), blank}
	lines = append(lines, d.nodeLinesLocked(now)...)
	lines = append(lines, d.quorumLineLocked(), blank)
	lines = append(lines, d.nameLinesLocked(now)...)
	lines = append(lines, blank, d.availabilityLineLocked(now, width), blank)
	lines = append(lines, d.totalsLinesLocked()...)
	lines = append(lines, blank)
	freeLines := max(0, height-len(lines))
	for _, e := range d.events[max(0, len(d.events)-freeLines):] {
		lines = append(lines, e.line())
	}
	return lines[:min(len(lines), height)]
}

// headerLine shows the progress and the settings of the run.
func (d *demo) headerLine(now time.Duration) display.Line {
	faults := display.Normal.Sprintf("external nodes, no faults")
	if d.nodesRunInProcess {
		faults = display.Bold.Sprintf("seed %d", d.seed)
	}
	return display.Line{
		display.Bold.Sprintf("redlock demo"),
		display.Normal.Sprintf("  %.1fs of %s  ", min(now, d.Duration).Seconds(), d.Duration),
		faults,
		display.Dim.Sprintf("  %s, %d Lockers, TTL %s", display.Plural(d.Workers, "worker"), lockerCount, d.TTL),
	}
}

// nodeLinesLocked shows the address and the condition of each node.
func (d *demo) nodeLinesLocked(now time.Duration) []display.Line {
	conditionColumn := 0
	for _, n := range d.nodes {
		conditionColumn = max(conditionColumn, len("  1  ")+len(n.addr)+3)
	}
	detailTab := display.Tab(conditionColumn + 13)
	var lines []display.Line
	for i, n := range d.nodes {
		line := display.Line{
			display.Dim.Sprintf("  %d  ", i+1),
			display.Normal.Sprintf("%s", n.addr),
			display.Tab(conditionColumn),
			n.condition.style.Sprintf("%s", n.condition.label),
		}
		switch {
		case n.condition == conditionQuarantined && n.quarantineEnd > now:
			line = append(line, detailTab, display.Dim.Sprintf("%.1fs remaining", (n.quarantineEnd-now).Seconds()))
		case n.condition == conditionQuarantined:
			line = append(line, detailTab, display.Dim.Sprintf("catching up"))
		case n.condition != conditionUp:
			line = append(line, detailTab, display.Dim.Sprintf("for %.1fs", (now-n.conditionBeganAt).Seconds()))
		}
		lines = append(lines, line)
	}
	return lines
}

// quorumLineLocked shows whether a majority of the nodes votes.
func (d *demo) quorumLineLocked() display.Line {
	voting := d.votingNodesLocked()
	majority := quorum.Majority(d.fleetSize)
	answer := display.Green.Sprintf("yes")
	if voting < majority {
		answer = display.Red.Sprintf("LOST")
	}
	scope := ""
	if groupCount := len(d.nodes) / d.fleetSize; groupCount > 1 {
		scope = fmt.Sprintf(" (least healthy of %d groups)", groupCount)
	}
	return display.Line{
		display.Dim.Sprintf("  quorum  "),
		answer,
		display.Normal.Sprintf("  %d of %d nodes voting, %d required%s", voting, d.fleetSize, majority, scope),
	}
}

// These are the screen positions at which the columns of the table of locks begin.
const (
	holderColumn       = 15
	validityColumn     = 27
	acquisitionsColumn = 50
	tokenColumn        = 61
)

// nameLinesLocked shows a table with the holder, the number of acquisitions and the last token of each name.
func (d *demo) nameLinesLocked(now time.Duration) []display.Line {
	lines := []display.Line{{
		display.Dim.Sprintf("  Lock"),
		display.Tab(holderColumn), display.Dim.Sprintf("Holder"),
		display.Tab(validityColumn), display.Dim.Sprintf("Valid for"),
		display.Tab(acquisitionsColumn), display.Dim.Sprintf("Acquired"),
		display.Tab(tokenColumn), display.Dim.Sprintf("Last token"),
	}}
	for _, name := range displayedNames {
		status := d.statusByName[name]
		line := display.Line{display.Normal.Sprintf("  %s", name), display.Tab(holderColumn)}
		line = append(line, status.holderCells(now, d.TTL)...)
		line = append(line, display.Tab(acquisitionsColumn), display.Normal.Sprintf("%8s", display.Number(status.acquisitions)))
		switch {
		case status.lastToken >= 1e9:
			// The last nine digits are enough to see the token increase.
			line = append(line, display.Tab(tokenColumn), display.Normal.Sprintf("…%09d", status.lastToken%1e9))
		case status.lastToken > 0:
			line = append(line, display.Tab(tokenColumn), display.Normal.Sprintf("%d", status.lastToken))
		}
		lines = append(lines, line)
	}
	return lines
}

// holderCells shows which workers believe that they hold the lock. If there is only one, it also shows how long
// the lock remains valid.
func (s *nameStatus) holderCells(now, ttl time.Duration) display.Line {
	var holders []string
	var validityLeft time.Duration
	for _, workerNumber := range slices.Sorted(maps.Keys(s.expectedExpiryByWorker)) {
		if until := s.expectedExpiryByWorker[workerNumber]; until > now {
			holders = append(holders, fmt.Sprintf("w%d", workerNumber))
			validityLeft = until - now
		}
	}
	switch {
	case len(holders) > 1:
		return display.Line{display.Red.Sprintf("%s OVERLAP", strings.Join(holders, " and "))}
	case len(holders) == 1:
		return display.Line{
			display.Bold.Sprintf("%s", holders[0]),
			display.Tab(validityColumn),
			display.Normal.Sprintf("%-6s %s", display.Duration(validityLeft), progressBar(validityLeft, ttl, 12)),
		}
	case s.lastWorker > 0:
		return display.Line{display.Dim.Sprintf("free (last held by w%d)", s.lastWorker)}
	}
	return display.Line{display.Dim.Sprintf("free")}
}

// progressBar draws the ratio of part to whole as a bar that is the given number of columns wide.
func progressBar(part, whole time.Duration, columns int) string {
	filled := max(0, min(int((part*time.Duration(columns)+whole/2)/whole), columns))
	return strings.Repeat("█", filled) + strings.Repeat("░", columns-filled)
}

// availabilityLineLocked shows the availability so far, and a small bar chart of the latest acquisitions. Each bar
// covers 100 ms (availabilityInterval). An interval without any acquisition is shown as a cross.
func (d *demo) availabilityLineLocked(now time.Duration, width int) display.Line {
	_, _, percent := d.availability(min(now, d.Duration))
	label := display.Dim.Sprintf("  availability %.1f%%  ", percent)
	freeColumns := max(0, width-len(label.Text)-2)
	buckets := d.acquisitionsPerEndedInterval(now)
	buckets = buckets[max(0, len(buckets)-freeColumns):]
	levels := []rune("▁▂▃▄▅▆▇█")
	line := display.Line{label}
	for _, acquisitions := range buckets {
		if acquisitions == 0 {
			line = append(line, display.Red.Sprintf("×"))
			continue
		}
		level := (acquisitions*int32(len(levels)) - 1) / slices.Max(buckets)
		line = append(line, display.Green.Sprintf("%c", levels[level]))
	}
	return line
}

// totalsLinesLocked shows the counters of the run.
func (d *demo) totalsLinesLocked() []display.Line {
	overlaps := display.Green.Sprintf("overlaps 0")
	if d.overlaps > 0 {
		overlaps = display.Red.Sprintf("OVERLAPS %s", display.Number(d.overlaps))
	}
	safety := display.Line{
		display.Normal.Sprintf("  acquired %s   ", display.Number(d.acquisitionsByRole[rolePlain])),
		overlaps,
		display.Normal.Sprintf("   tokens "),
		d.tokenVerdict(),
		display.Normal.Sprintf("   renewed %d   lost %d", d.renewedHolds, d.lostLocks),
	}
	waits := display.Normal.Sprintf("  waiting %d   failed %s   wait p50 %s  p99 %s  max %s   shared %s",
		d.waiting, display.Number(d.failedAttempts()), d.waitQuantile(.5), d.waitQuantile(.99),
		display.Duration(d.waitTimes.Max), display.Number(d.sharedAcquisitions()))
	return []display.Line{safety, {waits}}
}
