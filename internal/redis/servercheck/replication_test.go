package servercheck

import "testing"

// Replicas counts distinct addresses, without the backup. Followers counts those that are online and keep up: 10.0.0.1,
// ::1, 10.0.0.6 and 10.0.0.8.
func TestParseReplication(t *testing.T) {
	const info = "# Replication\r\nrole:master\r\nconnected_slaves:9\r\n" +
		"slave0:ip=10.0.0.1,port=6379,state=online,offset=7,lag=2\r\n" +
		"slave1:ip=10.0.0.1,port=6379,state=online,offset=7,lag=0\r\n" + // The same replica has reconnected.
		"slave2:ip=10.0.0.2,port=6379,state=online,offset=7,lag=3\r\n" +
		"slave3:ip=10.0.0.3,port=6379,state=wait_bgsave,offset=0,lag=0\r\n" +
		"slave4:ip=10.0.0.4,port=0,state=online,offset=0,lag=0\r\n" + // This is a backup.
		"slave5:ip=::1,port=6379,state=online,offset=7,lag=1,type=replica\r\n" +
		"slave6:ip=10.0.0.6,port=6379,state=online,offset=7,lag=-1\r\n" + // This one has just acknowledged.
		"slave7:ip=10.0.0.7,port=6379,state=online,offset=7,lag=-2\r\n" + // The clock was set back after its last ACK.
		"slave8:ip=10.0.0.8,port=6379,state=online,offset=7,lag=2\r\n" + // This is the highest lag of a follower.
		"master_replid:ab\r\nmaster_replid2:cd\r\nrepl_backlog_active:1\r\n"
	want := Replication{ID: "ab", PreviousID: "cd", HasBacklog: true, Replicas: 7, Followers: 4}
	if got := ParseReplication(info); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
