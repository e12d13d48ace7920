package redlockrueidis

import (
	"errors"
	"slices"
	"strings"

	"github.com/redis/rueidis"

	"github.com/quorumlock/redlock/node"
)

// storeResults converts a pipeline's replies to results, and returns the connection error, if any.
func storeResults(answers []rueidis.RedisResult, results []node.Result) (connErr error) {
	for i, answer := range answers {
		value, err := answer.ToAny()
		results[i] = node.Result{Value: normalizeValue(value), Err: translate(err)}
		if isConnError(results[i].Err) {
			connErr = results[i].Err
		}
	}
	return connErr
}

// isConnError reports whether a translated error means that no reply was received.
func isConnError(err error) bool { return err != nil && !errors.As(err, new(node.ServerError)) }

// normalizeValue translates the errors within a list, and flattens a RESP3 map to a list, as in RESP2.
func normalizeValue(value any) any {
	if pairs, ok := value.(map[string]any); ok {
		var list []any
		for name, v := range pairs {
			list = append(list, name, v)
		}
		value = list
	}
	if list, ok := value.([]any); ok {
		for i, v := range list {
			if err, ok := v.(error); ok {
				list[i] = translate(err)
			} else {
				list[i] = normalizeValue(v)
			}
		}
	}
	return value
}

// errorCodes lists the server's error prefixes other than ERR. An uppercase first word is not necessarily a code, as
// "ERR DB index is out of range" shows once its prefix has been stripped.
var errorCodes = []string{
	"ASK", "BUSY", "CLUSTERDOWN", "CROSSSLOT", "DENIED", "EXECABORT", "LOADING", "MASTERDOWN", "MISCONF", "MOVED",
	"NOAUTH", "NOPERM", "NOPROTO", "NOREPLICAS", "NOSCRIPT", "OOM", "READONLY", "REDIRECT", "TRYAGAIN", "UNBLOCKED",
	"WRONGPASS", "WRONGTYPE",
}

// translate marks a reply of the server as a node.ServerError. It puts back the "ERR " that the library strips,
// because the node recognises an error by the start of its text.
func translate(err error) error {
	if rueidis.IsRedisNil(err) {
		return serverError(err.Error())
	}
	reply, ok := rueidis.IsRedisErr(err)
	if !ok {
		return err
	}
	text := reply.Error()
	firstWord, _, _ := strings.Cut(text, " ")
	if !slices.Contains(errorCodes, firstWord) {
		text = "ERR " + text
	}
	// Redact here, because an application that calls or wraps a Client sees its errors before the node redacts them.
	return node.WithoutPassword(serverError(text))
}

type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}
