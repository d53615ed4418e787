"""What TCP and UDP need of the system: ports, addresses, calls, connections and proxies."""
