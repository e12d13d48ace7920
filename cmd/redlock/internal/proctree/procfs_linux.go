package proctree

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Procfs is a Finder that reads /proc.
type Procfs struct {
	// Excluded holds the IDs of processes that are left out of all results, together with their descendants.
	Excluded map[int]bool
}

// HasProcfs reports whether /proc is mounted and shows the process IDs of this process's PID namespace.
func HasProcfs() bool {
	self, err := os.Readlink("/proc/self")
	return err == nil && self == strconv.Itoa(os.Getpid())
}

// Descendants returns the descendants of this process, each parent before its children. Zombies are
// included, because a process whose first thread has ended looks like a zombie while its other threads run.
func (p Procfs) Descendants() []Process {
	childrenOf := map[int][]Process{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		process, ok := ReadProcess(entry.Name())
		if ok && !p.Excluded[process.PID] {
			childrenOf[process.ParentPID] = append(childrenOf[process.ParentPID], process)
		}
	}
	found := childrenOf[os.Getpid()]
	// Processes come and go while /proc is read, so the parent links may form a cycle through this process.
	// Removing the entry of this process keeps the loop below from running forever.
	delete(childrenOf, os.Getpid())
	for i := 0; i < len(found); i++ {
		found = append(found, childrenOf[found[i].PID]...)
	}
	return found
}

// Children returns the direct children of this process. It finds none on a kernel without CONFIG_PROC_CHILDREN.
func (p Procfs) Children() []int {
	var pids []int
	files, _ := filepath.Glob("/proc/self/task/*/children")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		for field := range strings.FieldsSeq(string(text)) {
			pid, err := strconv.Atoi(field)
			if err == nil && !p.Excluded[pid] {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// ReadProcess reads the entry of /proc with the given name. It returns false if the entry is not a
// process, or if the process is gone.
func ReadProcess(name string) (Process, bool) {
	pid, err := strconv.Atoi(name)
	if err != nil {
		return Process{}, false
	}
	stat, _ := os.ReadFile("/proc/" + name + "/stat")
	// The state, the parent and the group follow the program's name, which is in parentheses and may
	// itself contain any character.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 3 {
		return Process{}, false
	}
	parentPID, _ := strconv.Atoi(fields[1])
	groupID, _ := strconv.Atoi(fields[2])
	return Process{PID: pid, ParentPID: parentPID, GroupID: groupID}, true
}
