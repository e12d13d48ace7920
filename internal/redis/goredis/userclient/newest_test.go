//go:build newestgoredis

package userclient

import "github.com/redis/go-redis/v9/auth"

var _ cancellableStream = auth.ContextStreamingCredentialsProvider(nil)
