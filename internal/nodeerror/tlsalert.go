package nodeerror

import (
	"crypto/tls"
	"net"
	"time"
)

// maxAlertWait limits the read for a TLS alert. A socket that has been reset answers at once, but the application's
// Dialer may have put TLS on top of something else, such as a tunnel.
const maxAlertWait = 100 * time.Millisecond

// ForFailedWrite returns the server's TLS alert in place of writeErr, if that alert rejects the client's certificate.
// Any other error, and nil, is returned unchanged.
//
// With TLS 1.3 a server rejects a client's certificate after the client has finished its handshake. If the server is
// faster than the first request, the write fails with a bare reset while the reason still waits to be read.
func ForFailedWrite(conn net.Conn, writeErr error) error {
	_, encrypted := conn.(*tls.Conn)
	if !encrypted || !IsClosedByServer(writeErr) {
		return writeErr
	}
	_ = conn.SetReadDeadline(time.Now().Add(maxAlertWait))
	_, readErr := conn.Read(make([]byte, 1))
	if isRejectedClientCertificate(readErr) {
		return readErr
	}
	return writeErr
}
