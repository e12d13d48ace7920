package process

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// sampleInterval is how often an fsyncWatcher checks the fsync thread.
	sampleInterval = 10 * time.Millisecond
	// threadNameTimeout limits the wait for a new server to name its fsync thread.
	threadNameTimeout = 5 * time.Second
	// threadStopTimeout limits the wait for all threads to obey SIGSTOP. A thread that waits for the disk stops late.
	threadStopTimeout = 2 * time.Second
)

// fsyncWatcher keeps an upper bound on how much of a server's AOF has been fsynced.
//
// With appendfsync everysec, Redis leaves all fsyncs to one thread, which otherwise sleeps. The watcher measures the
// AOF at a moment when that thread sleeps. As long as the thread does not run again, no further fsync has begun, so
// nothing beyond the measured length can be on the disk.
type fsyncWatcher struct {
	// taskDir is /proc/<pid>/task, which has a directory for each thread of the server.
	taskDir string
	// fsyncThreadDir is the directory of the fsync thread within taskDir.
	fsyncThreadDir string
	// schedstat is the open file in which the kernel counts the runs of the fsync thread.
	schedstat *os.File
	// dataDir is the directory that holds the server's data files.
	dataDir string
	// aofPath names the AOF to which the server appended when the watcher started.
	aofPath string
	// initialAOF identifies the file that was at aofPath when the watcher started, so that a rewrite is detected.
	initialAOF os.FileInfo

	// stopSampling returns when the sampling goroutine has taken its last sample. It may be called repeatedly.
	stopSampling func()

	// measurementValid is true if the fsync thread cannot have begun an fsync since measuredLength was taken. Only
	// the sampling goroutine uses measurementValid, measuredLength and lastRunCount until stopSampling has returned.
	measurementValid bool
	// measuredLength is the length that the AOF had at a moment when the fsync thread slept.
	measuredLength int64
	// lastRunCount is how often the fsync thread had been on a CPU when the measurement was last found valid.
	lastRunCount int
}

// startFsyncWatcher begins to watch the server that has the given process ID and data directory.
func startFsyncWatcher(pid int, dataDir string) (*fsyncWatcher, error) {
	w := &fsyncWatcher{taskDir: fmt.Sprintf("/proc/%d/task", pid), dataDir: dataDir}
	// A server may answer before its threads have named themselves.
	if !waitUntil(threadNameTimeout, time.Millisecond, w.findFsyncThread) {
		return nil, fmt.Errorf("redlocktest: PowerLoss: no bio_aof* thread found in %s", w.taskDir)
	}
	if err := w.openFiles(); err != nil {
		return nil, fmt.Errorf("redlocktest: PowerLoss: %w", err)
	}
	stop := make(chan struct{})
	w.stopSampling = sync.OnceFunc(func() { stop <- struct{}{} })
	go w.sampleUntil(stop)
	return w, nil
}

// openFiles finds the AOF, opens schedstat, and checks that the state of the fsync thread can be read.
func (w *fsyncWatcher) openFiles() error {
	paths := findAOFs(w.dataDir)
	if len(paths) != 1 {
		return fmt.Errorf("expected exactly one active append-only file, found %q", paths)
	}
	w.aofPath = paths[0]
	var err error
	w.initialAOF, err = os.Stat(w.aofPath)
	if err != nil {
		return err
	}
	w.schedstat, err = os.Open(w.fsyncThreadDir + "/schedstat")
	if err != nil {
		return err
	}
	if _, err := w.readThreadState(); err != nil {
		_ = w.schedstat.Close()
		return err
	}
	return nil
}

// findFsyncThread sets fsyncThreadDir, and returns false if no thread has the name of the fsync thread.
func (w *fsyncWatcher) findFsyncThread() bool {
	nameFiles, _ := filepath.Glob(w.taskDir + "/*/comm")
	for _, nameFile := range nameFiles {
		name, err := os.ReadFile(nameFile)
		if err == nil && bytes.HasPrefix(name, []byte("bio_aof")) {
			w.fsyncThreadDir = filepath.Dir(nameFile)
			return true
		}
	}
	return false
}

// findAOFs returns the paths of the files to which a server appends. Redis 7 and later keep them in a subdirectory.
func findAOFs(dataDir string) []string {
	paths, _ := filepath.Glob(dataDir + "/*/*.incr.aof")
	if len(paths) == 0 {
		paths, _ = filepath.Glob(dataDir + "/*.aof")
	}
	return paths
}

// sampleUntil takes a sample at each sampleInterval until it receives from stop.
func (w *fsyncWatcher) sampleUntil(stop <-chan struct{}) {
	// All watchers sample at the same moments, so that the program wakes up only once for all of them.
	time.Sleep(sampleInterval - time.Duration(time.Now().UnixNano())%sampleInterval)
	ticks := time.Tick(sampleInterval)
	for {
		select {
		case <-ticks:
			w.sample()
		case <-stop:
			return
		}
	}
}

// close ends the sampling and releases the watcher's file. It may be called after lengthAfterPowerLoss.
func (w *fsyncWatcher) close() {
	w.stopSampling()
	_ = w.schedstat.Close()
}

// sample checks that the measurement of the AOF is still valid, and otherwise tries to take a new one. A new
// measurement counts only if the fsync thread was asleep both before and after it, and did not run in between.
// Otherwise an fsync that was just about to begin could cover more than the measured length.
func (w *fsyncWatcher) sample() {
	runCount, err := w.readRunCount()
	if w.measurementValid && err == nil && runCount == w.lastRunCount {
		return // The fsync thread is still asleep.
	}
	before, beforeErr := w.readThreadState()
	if w.measurementValid && beforeErr == nil && w.noFsyncSinceLastSample(before) {
		w.lastRunCount = before.runCount
		return
	}
	w.measurementValid = false
	aof, statErr := os.Stat(w.aofPath)
	after, afterErr := w.readThreadState()
	if cmp.Or(beforeErr, statErr, afterErr) == nil && before.asleep && after == before {
		w.measurementValid = true
		w.measuredLength = aof.Size()
		w.lastRunCount = before.runCount
	}
}

// noFsyncSinceLastSample reports whether the current state of the fsync thread rules out that an fsync has begun
// since the last sample. A thread that gets SIGSTOP runs once to notice the signal, and the kernel still shows it as
// waiting for work. That single run cannot hide an fsync: an fsync with anything to write waits for the disk, and
// so takes more than one run.
func (w *fsyncWatcher) noFsyncSinceLastSample(current threadState) bool {
	newRuns := current.runCount - w.lastRunCount
	return current.asleep && (newRuns == 0 || current.stopped && newRuns == 1)
}

// lengthAfterPowerLoss ends the sampling, and returns the length to which a power loss now would cut the AOF. The
// server must have been sent SIGSTOP. shouldTruncate is false if the length is uncertain or nothing would be lost.
func (w *fsyncWatcher) lengthAfterPowerLoss() (length int64, shouldTruncate bool) {
	w.stopSampling()
	if !waitUntil(threadStopTimeout, time.Millisecond, w.allThreadsStopped) || !w.measurementValid {
		return 0, false
	}
	state, err := w.readThreadState()
	if err != nil || !w.noFsyncSinceLastSample(state) {
		return 0, false
	}
	aof, err := os.Stat(w.aofPath)
	isSameAOF := err == nil && os.SameFile(aof, w.initialAOF) && slices.Equal(findAOFs(w.dataDir), []string{w.aofPath})
	return w.measuredLength, isSameAOF && w.measuredLength < aof.Size()
}

// allThreadsStopped reports whether SIGSTOP has taken effect on every thread of the server.
func (w *fsyncWatcher) allThreadsStopped() bool {
	threadDirs, _ := filepath.Glob(w.taskDir + "/*")
	for _, dir := range threadDirs {
		if !isThreadStopped(dir) {
			return false
		}
	}
	return len(threadDirs) > 0
}

// threadState is the state of the fsync thread at one moment.
type threadState struct {
	// runCount is how often the thread has been on a CPU.
	runCount int
	// asleep is true if the thread waits for work, or was waiting for work when a signal stopped it.
	asleep bool
	// stopped is true if a signal has stopped the thread.
	stopped bool
}

// readRunCount returns how often the fsync thread has been on a CPU.
func (w *fsyncWatcher) readRunCount() (int, error) {
	var text [128]byte
	n, _ := w.schedstat.ReadAt(text[:], 0)
	var cpuNanos, waitNanos uint64
	var runCount int
	if _, err := fmt.Sscan(string(text[:n]), &cpuNanos, &waitNanos, &runCount); err != nil {
		return 0, fmt.Errorf("%s/schedstat: %q", w.fsyncThreadDir, text[:n])
	}
	return runCount, nil
}

// readThreadState reads the state of the fsync thread from /proc.
func (w *fsyncWatcher) readThreadState() (threadState, error) {
	runCount, err := w.readRunCount()
	if err != nil {
		return threadState{}, err
	}
	currentSyscall, err := os.ReadFile(w.fsyncThreadDir + "/syscall")
	syscallNumber, _, _ := strings.Cut(string(currentSyscall), " ")
	return threadState{
		runCount: runCount,
		asleep:   syscallNumber == strconv.Itoa(syscall.SYS_FUTEX),
		stopped:  isThreadStopped(w.fsyncThreadDir),
	}, err
}

// isThreadStopped reports whether the thread with the given directory in /proc is in state T. In the file stat, the
// state follows the thread's name in parentheses, and that name may contain any character.
func isThreadStopped(threadDir string) bool {
	stat, _ := os.ReadFile(threadDir + "/stat")
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
	return bytes.HasPrefix(afterName, []byte(" T "))
}
