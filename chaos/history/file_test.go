package history

import (
	"errors"
	"io"
	"math"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"
)

// file is a history with every field and with extreme values. Other programs rely on these field names.
const file = `{"version":1,"plan":"nodes 5\n","lock":"redlock","tokens":true,"leases":true,"server":"7.0.15","progress":true,"cost":true}
{"kind":"hold","client":1,"name":"a \"name\"\n","call":1,"return":2,"until":9,"end":5,"freed":6,"how":"lost","mode":"permit","permits":3,"set":2}
{"kind":"write","nodes":[2,3],"call":0,"token":18446744073709551615,"value":1,"saw":-5,"order":2,"outcome":"fail","text":"stale"}
`

func TestRoundTrip(t *testing.T) {
	want := []Record{
		{Kind: Hold, Client: 1, Name: "a \"name\"\n", Call: 1, Return: 2, Until: 9, End: 5, Freed: 6, How: Lost, Mode: Permit, Permits: 3, Set: 2},
		{Kind: Write, Nodes: []int{2, 3}, Token: math.MaxUint64, Value: 1, Saw: -5, Order: 2, Outcome: Fail, Text: "stale"},
	}
	h, records, err := ReadAll(strings.NewReader(file))
	if err != nil || h != (Header{Version, "nodes 5\n", "redlock", true, true, "7.0.15", true, true, 0, 0}) || !reflect.DeepEqual(records, want) {
		t.Errorf("%+v %+v, %v", h, records, err)
	}
	var again strings.Builder
	// WriteAll sets the version itself.
	h.Version = 0
	if err := WriteAll(&again, h, records); err != nil || again.String() != file {
		t.Errorf("written again: %s, %v", &again, err)
	}
	_, closed := io.Pipe()
	closed.Close()
	if err := WriteAll(closed, h, records); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("what cannot be written: %v", err)
	}
}

// A history is read as far as it goes, and the error says where it ends.
func TestBadFiles(t *testing.T) {
	for _, c := range []struct {
		text, why string
		records   int
	}{
		{"", "is empty", 0},
		{strings.Replace(file, `"version":1`, `"version":2`, 1), "line 1: unsupported format version 2, expected version 1", 0},
		{strings.Replace(file, `"version":1,`, "", 1), "line 1: unsupported format version 0", 0},
		{file[:40], "line 1", 0},
		{file[:len(file)-9], "line 3", 1},
		{file[:len(file)-1], "line 3: the file is truncated", 2},
		{file + "noise\n" + file, "line 4", 2},
		{file + "\n" + file, "line 4", 2},
		{file + `{"kind":"try","call":1} {}` + "\n", "line 4", 2},
		{file + `{"kind":"try","call":"soon"}` + "\n", "line 4", 2},
		// A line may hold a plan of a megabyte, but the reader gives up on an endless line.
		{strings.Replace(file, "nodes 5", strings.Repeat("x", 1<<20), 1) + strings.Repeat("x", MaxLineSize+1), "line 4: length exceeds 2 MiB", 2},
		{file + `{"kind":"fault","nodes":[1` + strings.Repeat(",1", 200) + "]}\n", "line 4: more than 200 nodes", 2},
	} {
		h, got, err := ReadAll(strings.NewReader(c.text))
		if err == nil || !strings.Contains(err.Error(), c.why) || len(got) != c.records || (h == Header{}) != (c.records == 0) {
			t.Errorf("%d records, error %v; want %d and %q", len(got), err, c.records, c.why)
		}
	}
	if _, _, err := ReadAll(io.MultiReader(strings.NewReader(file), iotest.ErrReader(io.ErrClosedPipe))); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("what cannot be read: %v", err)
	}
}

// A log accepts records from many goroutines, and either keeps them or passes them to its sink.
func TestLog(t *testing.T) {
	handed := 0
	keeps, hands := NewLog(nil), NewLog(func(Record) { handed++ })
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() { keeps.Add(Record{Call: keeps.Now()}) })
		wg.Go(func() { hands.Add(Record{}) })
	}
	wg.Wait()
	keeps.Records()[0].Text = "mine"
	if kept := keeps.Records(); len(kept) != 100 || kept[0].Text != "" || handed != 100 || len(hands.Records()) != 0 {
		t.Errorf("%d kept, the first %+v; %d handed on, and %d kept beside", len(kept), kept[0], handed, len(hands.Records()))
	}
	if at := keeps.At(keeps.Start().Add(time.Second)); at != time.Second {
		t.Errorf("a second after the start is %v", at)
	}
}

func TestByteOrderMark(t *testing.T) {
	h, _, err := ReadAll(strings.NewReader("\ufeff" + `{"version":1,"lock":"redlock"}` + "\r\n"))
	if err != nil || h.Lock != "redlock" {
		t.Errorf("%+v, %v", h, err)
	}
}
