package redlockrueidis

import (
	"bytes"
	"net"
	"strconv"
	"sync"

	"github.com/redis/rueidis"
)

// writeWatcher detects when the client library has written a pipeline, by searching socket writes for its encoding.
//
// Counting writes or bytes would not work. A large pipeline takes several writes, and the library inserts its own
// commands between pipelines, even within one write: AUTH to refresh credentials, and ROLE after a Sentinel event.
type writeWatcher struct {
	mu sync.Mutex
	// awaited is the pipeline that is not completely written yet, or nil. A node.DuplexConn has at most one.
	awaited *awaitedPipeline
}

type awaitedPipeline struct {
	encoding []byte
	// written is what has gone to the socket since the watch began.
	written   []byte
	onWritten func()
	// reportOnce is used up by the call of onWritten, or by the end of the watch.
	reportOnce sync.Once
}

// watch calls onWritten when the batch has been written. After stop returns, onWritten is not running and will not be
// called. This matters because the library's writer goroutine may still be in Write when the results arrive.
func (w *writeWatcher) watch(batch []rueidis.Completed, onWritten func()) (stop func()) {
	pipeline := &awaitedPipeline{encoding: encode(batch), onWritten: onWritten}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaited = pipeline
	return func() { pipeline.reportOnce.Do(func() {}) }
}

// completedBy returns the pipeline whose last byte is in the data, or nil.
func (w *writeWatcher) completedBy(data []byte) *awaitedPipeline {
	w.mu.Lock()
	defer w.mu.Unlock()
	pipeline := w.awaited
	if pipeline == nil {
		return nil
	}
	pipeline.written = append(pipeline.written, data...)
	if !bytes.Contains(pipeline.written, pipeline.encoding) {
		return nil
	}
	w.awaited = nil
	return pipeline
}

// watchedConn reports its writes to a writeWatcher.
type watchedConn struct {
	net.Conn
	watcher *writeWatcher
}

func (c watchedConn) Write(data []byte) (int, error) {
	// Match before writing. Afterwards, the pipeline may already have been answered and replaced by an identical one.
	completed := c.watcher.completedBy(data)
	n, err := c.Conn.Write(data)
	if completed != nil && err == nil {
		completed.reportOnce.Do(completed.onWritten)
	}
	return n, err
}

// encode returns the commands in RESP, which has only one way to write each.
func encode(batch []rueidis.Completed) []byte {
	const typicalCommandSize = 256
	encoding := make([]byte, 0, len(batch)*typicalCommandSize)
	for _, command := range batch {
		words := command.Commands()
		encoding = appendHeader(encoding, '*', len(words))
		for _, word := range words {
			encoding = appendHeader(encoding, '$', len(word))
			encoding = append(encoding, word...)
			encoding = append(encoding, "\r\n"...)
		}
	}
	return encoding
}

func appendHeader(encoding []byte, kind byte, length int) []byte {
	encoding = append(encoding, kind)
	encoding = strconv.AppendInt(encoding, int64(length), 10)
	return append(encoding, "\r\n"...)
}
