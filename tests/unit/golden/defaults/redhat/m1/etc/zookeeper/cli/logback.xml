<?xml version="1.0" encoding="UTF-8"?>
<!-- Logging of zkCli.sh where the back end is logback. Written by mesosctl. -->
<configuration>
  <appender name="CONSOLE" class="ch.qos.logback.core.ConsoleAppender">
    <target>System.err</target>
    <encoder>
      <pattern>%level %msg%n%exception{0}</pattern>
    </encoder>
  </appender>
  <!-- These would warn that the client has no certificate, which it does not need, and report every exit as an error. -->
  <logger name="org.apache.zookeeper.common.X509Util" level="ERROR"/>
  <logger name="org.apache.zookeeper.common.ClientX509Util" level="ERROR"/>
  <logger name="org.apache.zookeeper.util.ServiceUtils" level="OFF"/>
  <root level="WARN">
    <appender-ref ref="CONSOLE"/>
  </root>
</configuration>
