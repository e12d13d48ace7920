package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// view is what one member believes about the cluster: its reply to CLUSTER NODES, by the IDs of the servers.
type view map[string]viewEntry

// viewEntry is one line of CLUSTER NODES.
type viewEntry struct {
	flags []string
	// masterID is the ID of a replica's master, and "-" for a master.
	masterID string
	// slots holds slots and ranges of slots, such as "7" and "9-12", without migration markers.
	slots []string
}

// view returns the member's view of the cluster.
func (m *Member) view() (view, error) {
	text, err := m.doText("CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	v := view{}
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 8 {
			return nil, fmt.Errorf("redlocktest: CLUSTER NODES on %s returned a malformed line: %q", m.announcedAddr, line)
		}
		slots := slices.DeleteFunc(fields[8:], func(field string) bool { return strings.HasPrefix(field, "[") })
		v[fields[0]] = viewEntry{flags: strings.Split(fields[2], ","), masterID: fields[3], slots: slots}
	}
	return v, nil
}

// masterOf returns the ID of the master of a slot, or "".
func (v view) masterOf(slot int) string {
	for id, entry := range v {
		if slices.ContainsFunc(entry.slots, func(slots string) bool { return rangeHas(slots, slot) }) {
			return id
		}
	}
	return ""
}

// rangeHas reports whether a text such as "7" or "9-12" includes the slot.
func rangeHas(slots string, slot int) bool {
	firstText, lastText, isRange := strings.Cut(slots, "-")
	if !isRange {
		lastText = firstText
	}
	first, _ := strconv.Atoi(firstText)
	last, _ := strconv.Atoi(lastText)
	return first <= slot && slot <= last
}

func (e viewEntry) isSuspected() bool {
	return slices.Contains(e.flags, "fail") || slices.Contains(e.flags, "fail?")
}

// views returns the views of the members that answer.
func (a *Admin) views() []view {
	var views []view
	for _, m := range a.members {
		if v, err := m.view(); err == nil {
			views = append(views, v)
		}
	}
	return views
}

// mostReported calls answer on each view. It returns the member whose ID is the most frequent result, or nil if no
// member has that ID.
func (a *Admin) mostReported(views []view, answer func(view) string) *Member {
	counts := map[string]int{}
	var winner string
	for _, v := range views {
		id := answer(v)
		counts[id]++
		if counts[id] > counts[winner] {
			winner = id
		}
	}
	return a.memberByID(winner)
}

func (a *Admin) memberByID(id string) *Member {
	for _, m := range a.members {
		if m.ID() == id {
			return m
		}
	}
	return nil
}

// MasterOf returns the master of a slot in the view of most members that answer, or nil.
func (a *Admin) MasterOf(slot int) *Member {
	return a.mostReported(a.views(), func(v view) string { return v.masterOf(slot) })
}

// ReplicasOf returns the replicas of a master in the view of most members that answer.
func (a *Admin) ReplicasOf(master *Member) []*Member {
	views := a.views()
	var replicas []*Member
	for _, m := range a.members {
		if a.mostReported(views, func(v view) string { return v[m.ID()].masterID }) == master {
			replicas = append(replicas, m)
		}
	}
	return replicas
}

// checkViews returns an error unless the view of each reachable member passes the check.
func (a *Admin) checkViews(check func(view) error) error {
	for _, m := range a.reachableMembers() {
		v, err := m.view()
		if err != nil {
			return err
		}
		if err := check(v); err != nil {
			return fmt.Errorf("redlocktest: according to %s, %w", m.announcedAddr, err)
		}
	}
	return nil
}
