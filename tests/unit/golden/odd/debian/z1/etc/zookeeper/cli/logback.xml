<?xml version="1.0" encoding="UTF-8"?>
<!-- Logging of zkCli.sh where the back end is logback. Written by mesosctl. -->
<configuration>
  <appender name="CONSOLE" class="ch.qos.logback.core.ConsoleAppender">
    <target>System.err</target>
    <encoder>
      <pattern>%level %msg%n%exception{0}</pattern>
    </encoder>
  </appender>
  <root level="WARN">
    <appender-ref ref="CONSOLE"/>
  </root>
</configuration>
