module github.com/quorumlock/redlock/gocron

go 1.27.0

require (
	github.com/go-co-op/gocron/v2 v2.23.2
	github.com/jonboulle/clockwork v0.5.0
	github.com/quorumlock/redlock v0.0.0-20270110053228-c700ca0b9e0e
)

require (
	github.com/alicebob/miniredis/v2 v2.41.0 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/redis/go-redis/v9 v9.17.3 // indirect
	github.com/robfig/cron/v3 v3.0.1 // indirect
	github.com/yuin/gopher-lua v1.1.2 // indirect
)

replace github.com/quorumlock/redlock => ../
