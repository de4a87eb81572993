package api

// ExtensionsHeader is the request header with which a client asks for the members that midge adds to the API's
// responses: StreamInfo.Sync, StreamInfo.Investigations, DesiredStatus.Detail, ConsumerInfo.Origin and
// MsgGetResponse.IsLastMatch. Its value must be "true". Without it, a response has only the members that nats-server
// sends, because some clients refuse any other. [J-151]
const ExtensionsHeader = "Midge-Extensions"

// RemoveExtensions clears the members that only midge has from a response, which is a pointer to one of this package's
// response types.
func RemoveExtensions(response any) {
	if r, ok := response.(interface{ removeExtensions() }); ok {
		r.removeExtensions()
	}
}

// The responses that embed a StreamInfo or a ConsumerInfo inherit its method.

func (i *StreamInfo) removeExtensions() {
	i.Sync, i.Investigations = nil, false
	i.Cluster.removeExtensions()
}

func (i *ConsumerInfo) removeExtensions() {
	if i != nil { // an error response has none
		i.Origin = nil
		i.Cluster.removeExtensions()
	}
}

func (c *ClusterInfo) removeExtensions() {
	if c != nil && c.Desired != nil {
		c.Desired.Status.Detail = ""
	}
}

func (r *MsgGetResponse) removeExtensions() { r.IsLastMatch = false }

func (r *StreamListResponse) removeExtensions() {
	for _, i := range r.Streams {
		i.removeExtensions()
	}
}

func (r *ConsumerListResponse) removeExtensions() {
	for _, i := range r.Consumers {
		i.removeExtensions()
	}
}
