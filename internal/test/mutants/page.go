package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// fileFilter reports whether a source file should be mutated. The path is relative to the root of the module.
type fileFilter func(path string) bool

func everyFile(string) bool { return true }

var sourceLink = regexp.MustCompile(`\]\(([^():\s]+\.(?:go|lua))\)`)

// filesOfPage chooses the Go and Lua files to which a Markdown page links.
func filesOfPage(page string) (fileFilter, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return nil, err
	}
	isLinked := map[string]bool{}
	for _, link := range sourceLink.FindAllStringSubmatch(string(text), -1) {
		isLinked[filepath.Join(filepath.Dir(page), link[1])] = true
	}
	if len(isLinked) == 0 {
		return nil, fmt.Errorf("%s links to no source file", page)
	}
	return func(path string) bool { return isLinked[path] }, nil
}
