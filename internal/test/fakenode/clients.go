package fakenode

import (
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/node"
)

// Client returns an argument for redlock.NewClients, which then creates that node with newNode.
func Client(newNode func(nodeapi.Options) nodeapi.Node) node.Client { return maker{newNode: newNode} }

// Clients returns the argument for redlock.NewClients that gives the Locker a [New] node for each sender.
func Clients[S Sender](senders ...S) (clients []node.Client) {
	for _, sender := range senders {
		clients = append(clients, Client(func(options nodeapi.Options) nodeapi.Node { return New(sender, options) }))
	}
	return clients
}

type maker struct {
	// Client is nil, because NewClients calls only NewNode.
	node.Client
	newNode func(nodeapi.Options) nodeapi.Node
}

func (m maker) NewNode(options nodeapi.Options) nodeapi.Node { return m.newNode(options) }
