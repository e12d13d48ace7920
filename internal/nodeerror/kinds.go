package nodeerror

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"syscall"
)

// IsSessionFault reports whether err is about a replica, the master of a hash slot, loading, the login or TLS. Such
// a fault comes with a failover, or with the rotation of credentials or certificates. A new connection may be free
// of it.
func IsSessionFault(err error) bool {
	if err == nil {
		return false
	}
	return errors.Is(err, ErrReplica) ||
		errors.As(err, new(slotFault)) ||
		lookUpServerError(err).scope == scopeSession ||
		errors.As(err, new(tls.RecordHeaderError)) ||
		isUntrustedServerCertificate(err) ||
		isRejectedClientCertificate(err)
}

// IsBusy reports whether a server has refused a command because a script is running for too long.
func IsBusy(err error) bool { return err != nil && strings.HasPrefix(err.Error(), "BUSY") }

// IsPermissionDenied reports whether the server's ACL has denied access to a key, or a command that every client needs.
func IsPermissionDenied(err error) bool { return lookUpServerError(err).advice == permissionsAdvice }

// MayConcernOneKey reports whether a single key can make a command with several keys fail with err.
func MayConcernOneKey(err error) bool { return lookUpServerError(err).scope == scopeKey }

// IsRefusalBeforeScript reports whether the server has refused a command with err before it began the command's
// script. Servers name the script in the errors that arise within it.
func IsRefusalBeforeScript(err error) bool {
	text := err.Error()
	isCheckedFirst := strings.HasPrefix(text, "NOPERM") || strings.HasPrefix(text, "CROSSSLOT") || strings.HasPrefix(text, "MOVED")
	return isCheckedFirst && !strings.Contains(text, "script:")
}

// IsBrokenConnection reports whether err, from a connection that has worked, means that the connection is gone.
// Client libraries and operating systems have many words for that. So every error counts that is neither a
// reply, nor a timeout, nor the end of the client.
func IsBrokenConnection(err error) bool {
	if ServerReplied(err) || errors.Is(err, ErrClosed) {
		return false
	}
	if errors.Is(err, syscall.ETIMEDOUT) {
		return true // The kernel has given up on the connection, which is not a request timeout.
	}
	explained, permanent := Explain(err)
	return !permanent && !errors.Is(explained, ErrTimeout)
}

// IsUnreachable reports whether err says only that the node is silent, or that the network has failed.
func IsUnreachable(err error) bool {
	isNetworkError := errors.As(err, new(*net.OpError)) && !isRejectedClientCertificate(err)
	// go-redis strips the OpError from an error in the setup of a connection.
	isSystemError := errors.As(err, new(syscall.Errno))
	return isNetworkError || isSystemError || errors.Is(err, ErrTimeout) || IsClosedByServer(err)
}
