package address

import (
	"maps"
	"net/url"
	"strconv"
	"strings"
)

// URLOfProxy returns the URL of the same node behind a TCP proxy at hostPort. That proxy must connect to the master
// with the Dialer of [Address.NewClient], because the URL says nothing of TLS, sockets, Sentinels or seeds.
func (a *Address) URLOfProxy(hostPort string) string {
	proxy := url.URL{Scheme: "redis", Host: hostPort}
	switch {
	case a.login.password != "":
		proxy.User = url.UserPassword(a.login.user, a.login.password)
	case a.login.user != "":
		proxy.User = url.User(a.login.user)
	}
	if a.db != 0 {
		proxy.Path = "/" + strconv.Itoa(a.db)
	}
	query := url.Values{}
	maps.Copy(query, a.tuningQuery)
	if a.needsStandInPassword {
		query.Set("auth_empty_password", "true")
	}
	if a.Namespace != "" {
		query.Set("namespace", a.Namespace)
	}
	if a.Guard != "" {
		query.Set("guard", string(a.Guard))
	}
	if a.Groups > 1 {
		query.Set("groups", strconv.Itoa(a.Groups))
	}
	if a.HashSlot != nil {
		query.Set("slot", strconv.Itoa(a.HashSlot.Number))
	}
	if a.clusterNodeTimeout != 0 {
		query.Set("cluster_node_timeout", a.clusterNodeTimeout.String())
	}
	// Parse takes a "+" at the end of a namespace for a slip.
	proxy.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	return proxy.String()
}
