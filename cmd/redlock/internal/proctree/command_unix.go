//go:build unix

package proctree

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
)

const (
	// defaultSearchPath is where execvp searches if the variable PATH is not set.
	defaultSearchPath = "/bin:/usr/bin"
	// shell runs the scripts that have no #! line.
	shell = "/bin/sh"
	// firstLineLimit is how much of a #! line Linux reads.
	firstLineLimit = 256
	// anyExecuteBit has the permissions of a file to be executed by its owner, its group or others.
	anyExecuteBit = 0o111
)

// FindCommand returns the path of the file that execvp(3) would run for a name, or the reason why none would start.
//
// exec.LookPath differs in that it refuses relative directories of the PATH, such as node_modules/.bin.
func FindCommand(name string) (path string, err error) {
	if strings.Contains(name, "/") {
		return name, checkStartable(name)
	}
	searchPath, isSet := os.LookupEnv("PATH")
	if !isSet {
		searchPath = defaultSearchPath
	}
	var firstErr error
	for dir := range strings.SplitSeq(searchPath, ":") {
		if dir == "" {
			dir = "."
		}
		// filepath.Join would resolve ".." without regard to symbolic links.
		path := dir + "/" + name
		if info, err := os.Stat(path); err != nil || info.IsDir() {
			continue
		}
		err := checkStartable(path)
		if err == nil {
			return path, nil
		}
		if firstErr == nil {
			firstErr = fmt.Errorf("%s: %w", path, err)
		}
	}
	if firstErr != nil {
		return "", firstErr
	}
	return "", exec.ErrNotFound
}

// interpreterLine matches a #! line, and as its group the interpreter. To the kernel a carriage return is a
// part of that name.
var interpreterLine = regexp.MustCompile(`^#![ \t]*([^ \t\x00]+)`)

// checkStartable returns the error with which starting a file would fail, as far as that is known without starting it.
func checkStartable(path string) error {
	if _, err := exec.LookPath(path); err != nil {
		return rootCause(err)
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return syscall.EACCES
	}
	match := interpreterLine.FindSubmatch(firstLine(path))
	if match == nil {
		return nil
	}
	interpreter := string(match[1])
	info, err := os.Stat(interpreter)
	switch {
	case err == nil && (info.IsDir() || info.Mode()&anyExecuteBit == 0):
		return fmt.Errorf("bad interpreter %q: %w", interpreter, syscall.EACCES)
	case !errors.Is(err, fs.ErrNotExist):
		return nil
	case strings.HasSuffix(interpreter, "\r"):
		return fmt.Errorf("bad interpreter %q: %w: save the script with Unix line endings", interpreter, syscall.ENOENT)
	}
	return fmt.Errorf("bad interpreter %q: %w", interpreter, syscall.ENOENT)
}

// rootCause returns an error without the layers that repeat the name of the file.
func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// firstLine returns the beginning of a file, up to its first line end. It is empty if the file cannot be read,
// which does not keep a program from running.
func firstLine(path string) []byte {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	head, _ := io.ReadAll(io.LimitReader(file, firstLineLimit))
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return line
}

// startCommand starts the configured command. Like execvp(3), it gives a file that the kernel cannot run to the shell.
// Like the shells, it does not do that with a binary file, such as a program for another processor.
func (c Config) startCommand() (*os.Process, error) {
	process, err := c.startProcess()
	if errors.Is(err, syscall.ENOEXEC) && !bytes.Contains(firstLine(c.Path), []byte{0}) {
		c.Args = append([]string{shell, "--", c.Path}, c.Args[1:]...)
		c.Path = shell
		return c.startProcess()
	}
	return process, err
}

func (c Config) startProcess() (*os.Process, error) {
	cmd := c.command()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: c.OwnGroup}
	DieWithParent(cmd.SysProcAttr)
	err := cmd.Start()
	return cmd.Process, err
}
