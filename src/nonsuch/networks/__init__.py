"""One folder for each network: its cores, commands, fleets, scenarios and picture."""
