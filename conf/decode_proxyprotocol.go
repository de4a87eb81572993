package conf

var decodeProxyProtocol = refused[Options]("switch the PROXY protocol off in the load balancer")
