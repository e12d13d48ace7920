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

// sampleFile is a history with a header and two records, including extreme values. Other programs rely on these field
// names.
const sampleFile = `{"version":1,"plan":"nodes 5\n","lock":"redlock","tokens":true,"leases":true,"server":"7.0.15","progress":true,"cost":true}
{"kind":"hold","client":1,"name":"a \"name\"\n","call":1,"return":2,"until":9,"end":5,"freed":6,"how":"lost","mode":"permit","permits":3,"set":2}
{"kind":"write","nodes":[2,3],"call":0,"token":18446744073709551615,"value":1,"saw":-5,"order":2,"outcome":"fail","text":"stale"}
`

func TestRoundTrip(t *testing.T) {
	want := []Record{
		{Kind: Hold, Client: 1, Name: "a \"name\"\n", Call: 1, Return: 2, Until: 9, End: 5, Freed: 6, How: Lost, Mode: Permit, Permits: 3, Set: 2},
		{Kind: Write, Nodes: []int{2, 3}, Token: math.MaxUint64, Value: 1, Saw: -5, Order: 2, Outcome: Fail, Text: "stale"},
	}
	h, records, err := ReadAll(strings.NewReader(sampleFile))
	if err != nil || h != (Header{Version, "nodes 5\n", "redlock", true, true, "7.0.15", true, true, 0, 0}) || !reflect.DeepEqual(records, want) {
		t.Errorf("%+v %+v, %v", h, records, err)
	}
	var again strings.Builder
	// WriteAll sets the version itself.
	h.Version = 0
	if err := WriteAll(&again, h, records); err != nil || again.String() != sampleFile {
		t.Errorf("written again: %s, %v", &again, err)
	}
	_, closed := io.Pipe()
	closed.Close()
	if err := WriteAll(closed, h, records); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("writing to a closed pipe: got %v, want io.ErrClosedPipe", err)
	}
}

// ReadAll returns the records before the first bad line, and an error that identifies that line.
func TestBadFiles(t *testing.T) {
	for _, c := range []struct {
		text, wantErr string
		records       int
	}{
		{"", "is empty", 0},
		{"\r\n\n", "is empty", 0},
		{strings.Replace(sampleFile, `"version":1`, `"version":2`, 1), "line 1: unsupported format version 2, expected version 1", 0},
		{strings.Replace(sampleFile, `"version":1,`, "", 1), "line 1: unsupported format version 0", 0},
		{sampleFile[:40], "line 1", 0},
		{sampleFile[:len(sampleFile)-9], "line 3", 1},
		{sampleFile[:len(sampleFile)-1], "line 3: the file is truncated", 2},
		{sampleFile + "noise\n" + sampleFile, "line 4", 2},
		{sampleFile + "\nnoise\n", "line 5", 2},
		{sampleFile + `{"kind":"try","call":1} {}` + "\n", "line 4", 2},
		{sampleFile + `{"kind":"try","call":"soon"}` + "\n", "line 4", 2},
		// A line may hold a plan of a megabyte, but the reader gives up on an endless line.
		{strings.Replace(sampleFile, "nodes 5", strings.Repeat("x", 1<<20), 1) + strings.Repeat("x", MaxLineSize+1), "line 4: length exceeds 2 MiB", 2},
		{sampleFile + `{"kind":"fault","nodes":[1` + strings.Repeat(",1", 200) + "]}\n", "line 4: more than 200 nodes", 2},
	} {
		h, got, err := ReadAll(strings.NewReader(c.text))
		if err == nil || !strings.Contains(err.Error(), c.wantErr) || len(got) != c.records || (h == Header{}) != (c.records == 0) {
			t.Errorf("%d records, error %v; want %d and %q", len(got), err, c.records, c.wantErr)
		}
	}
	if _, _, err := ReadAll(io.MultiReader(strings.NewReader(sampleFile), iotest.ErrReader(io.ErrClosedPipe))); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("reading from a failing reader: got %v, want io.ErrClosedPipe", err)
	}
}

// A log accepts records from many goroutines, and either keeps them or passes them to its sink.
func TestLog(t *testing.T) {
	forwarded := 0
	storingLog, forwardingLog := NewLog(nil), NewLog(func(Record) { forwarded++ })
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() { storingLog.Add(Record{Call: storingLog.Now()}) })
		wg.Go(func() { forwardingLog.Add(Record{}) })
	}
	wg.Wait()
	storingLog.Records()[0].Text = "mine" // Records must return a copy.
	if kept := storingLog.Records(); len(kept) != 100 || kept[0].Text != "" || forwarded != 100 || len(forwardingLog.Records()) != 0 {
		t.Errorf("without a sink: %d stored, the first is %+v; with a sink: %d forwarded, %d stored",
			len(kept), kept[0], forwarded, len(forwardingLog.Records()))
	}
	if at := storingLog.At(storingLog.Start().Add(time.Second)); at != time.Second {
		t.Errorf("a second after the start is %v", at)
	}
}

func TestByteOrderMark(t *testing.T) {
	h, _, err := ReadAll(strings.NewReader("\ufeff" + `{"version":1,"lock":"redlock"}` + "\r\n"))
	if err != nil || h.Lock != "redlock" {
		t.Errorf("%+v, %v", h, err)
	}
}

func TestBlankLinesAndCRLFAreIgnored(t *testing.T) {
	wantHeader, wantRecords, _ := ReadAll(strings.NewReader(sampleFile))
	for _, text := range []string{
		sampleFile + "\n",
		sampleFile + " \t",
		"\n" + sampleFile,
		strings.ReplaceAll(sampleFile, "\n", "\r\n\r\n"),
	} {
		h, records, err := ReadAll(strings.NewReader(text))
		if err != nil || h != wantHeader || !reflect.DeepEqual(records, wantRecords) {
			t.Errorf("%q: got %+v, %+v, %v", text, h, records, err)
		}
	}
}
