package waiting

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the results in testdata anew")

// TestTranscripts plays the scenes in testdata. The README there has their format.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no transcripts:", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) { playFile(t, file) })
	}
}

func playFile(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var played []string
	for scene := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		got, err := playScene(scene)
		played = append(played, got)
		switch {
		case err != nil:
			t.Errorf("%v\n%s", err, got)
		case got != scene && !*update:
			t.Errorf("got\n%s\nwant\n%s", got, scene)
		}
	}
	if *update && !t.Failed() {
		if err := os.WriteFile(file, []byte(strings.Join(played, "\n\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// playScene returns the scene with the results that its actions have now.
func playScene(scene string) (string, error) {
	w := newWorld()
	w.log = newLog()
	var lines []string
	for line := range strings.SplitSeq(scene, "\n") {
		if strings.HasPrefix(line, " ") {
			continue
		}
		lines = append(lines, line)
		actions, isAction := strings.CutPrefix(line, "> ")
		if !isAction {
			continue
		}
		w.log.lines = nil
		err := w.play(actions)
		lines = append(lines, w.log.lines...)
		if err != nil {
			return strings.Join(lines, "\n"), err
		}
	}
	return strings.Join(lines, "\n"), attempt(w.finish)
}
