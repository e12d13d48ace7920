package userclient

import (
	"context"

	"github.com/redis/go-redis/v9/auth"
)

// cancellableStream is the method of auth.ContextStreamingCredentialsProvider, which older versions of go-redis lack.
type cancellableStream interface {
	SubscribeWithContext(context.Context, auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error)
}

// Subscribe subscribes to a streaming credentials provider, and passes ctx to a provider that accepts a context.
func Subscribe(
	ctx context.Context, stream auth.StreamingCredentialsProvider, listener auth.CredentialsListener,
) (auth.Credentials, auth.UnsubscribeFunc, error) {
	if cancellable, ok := stream.(cancellableStream); ok {
		return cancellable.SubscribeWithContext(ctx, listener)
	}
	return stream.Subscribe(listener)
}

// CurrentCredentials returns the present credentials of a streaming provider, and keeps no subscription.
func CurrentCredentials(ctx context.Context, stream auth.StreamingCredentialsProvider) (user, password string, err error) {
	credentials, unsubscribe, err := Subscribe(ctx, stream, new(ignoringListener))
	if err != nil {
		return "", "", err
	}
	user, password = credentials.BasicAuth()
	if unsubscribe != nil {
		_ = unsubscribe()
	}
	return user, password, nil
}

// ignoringListener ignores all updates. Its field gives each listener its own address, by which providers tell them apart.
type ignoringListener struct{ _ byte }

func (*ignoringListener) OnNext(auth.Credentials) {}
func (*ignoringListener) OnError(error)           {}
