package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// procfs is a processFinder for the descendants of this process.
type procfs struct {
	// spared are processes that do not count, and neither do their descendants.
	spared map[int]bool
}

// hasProcfs reports whether /proc is mounted, and shows the numbers of our PID namespace.
func hasProcfs() bool {
	self, err := os.Readlink("/proc/self")
	return err == nil && self == strconv.Itoa(os.Getpid())
}

// descendants lists each parent before its children. Zombies count, since a process
// whose first thread has ended looks like one while its other threads work on.
func (p procfs) descendants() []descendant {
	childrenOf := map[int][]descendant{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		process, ok := readStat(entry.Name())
		if ok && !p.spared[process.pid] {
			childrenOf[process.parent] = append(childrenOf[process.parent], process)
		}
	}
	found := childrenOf[os.Getpid()]
	delete(childrenOf, os.Getpid()) // The files are not read at one moment, so they may show a cycle.
	for i := 0; i < len(found); i++ {
		found = append(found, childrenOf[found[i].pid]...)
	}
	return found
}

// readStat reads an entry of /proc. It returns false if that is no process, or one that is gone.
func readStat(name string) (descendant, bool) {
	pid, err := strconv.Atoi(name)
	if err != nil {
		return descendant{}, false
	}
	stat, _ := os.ReadFile("/proc/" + name + "/stat")
	// State, parent and group follow the name, which is in brackets and may hold anything.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 3 {
		return descendant{}, false
	}
	parent, _ := strconv.Atoi(fields[1])
	group, _ := strconv.Atoi(fields[2])
	return descendant{pid: pid, parent: parent, group: group}, true
}

// children lists the children of this process. It finds none on a kernel without CONFIG_PROC_CHILDREN.
func (p procfs) children() []int {
	var pids []int
	lists, _ := filepath.Glob("/proc/self/task/*/children")
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for field := range strings.FieldsSeq(string(text)) {
			pid, err := strconv.Atoi(field)
			if err == nil && !p.spared[pid] {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}
